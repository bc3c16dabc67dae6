package cloud

import (
	"context"
	"encoding/json"
	"net/http"
)

// Tencent is a client for the Tencent Cloud API (version 3.0).
type Tencent struct {
	APIClient
	Region string
}

// callDNSPod calls an action of the DNSPod API, version 2021-03-23.
func (t Tencent) callDNSPod(ctx context.Context, action string, params, into any) error {
	return t.post(ctx, "dnspod", "2021-03-23", "", action, params, into)
}

// callVPC calls an action of the Tencent Cloud VPC API, version 2017-03-12.
func (t Tencent) callVPC(ctx context.Context, action string, params, into any) error {
	return t.post(ctx, "vpc", "2017-03-12", t.Region, action, params, into)
}

func (t Tencent) post(ctx context.Context, service, version, region, action string, params, into any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	header := map[string]string{"Content-Type": "application/json; charset=utf-8", "X-TC-Action": action,
		"X-TC-Version": version}
	if region != "" {
		header["X-TC-Region"] = region
	}
	return t.do(ctx, apiCall{action: service + ":" + action, defaultURL: "https://" + service + ".tencentcloudapi.com",
		request: request{Method: "POST", Path: "/", Body: body, Header: header}, parseError: parseTencentError,
		sign:   func(r request, k Keys) http.Header { return signTencentTC3(r, k, service, t.now()).Header },
		decode: func(answer []byte, into any) error { return json.Unmarshal(answer, &struct{ Response any }{into}) }}, into)
}

// parseTencentError parses an API error, which Tencent Cloud returns with HTTP status 200.
func parseTencentError(answer []byte) (apiError, bool) {
	var e struct {
		Response struct {
			Error struct{ Code, Message string }
		}
	}
	_ = json.Unmarshal(answer, &e) // Ignore the error: a body that is not JSON has no API error code.
	apiErr := e.Response.Error
	return apiError{Vendor: "Tencent Cloud", Code: apiErr.Code, Message: apiErr.Message}, apiErr.Code != ""
}
