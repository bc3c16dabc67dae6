package cloud

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
)

// Aliyun is a client for the Alibaba Cloud API.
type Aliyun struct {
	APIClient
	Region string
}

// callDNS calls an action of the Alibaba Cloud DNS API (RPC, version 2015-01-09).
func (a Aliyun) callDNS(ctx context.Context, action string, params url.Values, into any) error {
	return a.callRPC(ctx, "alidns", "https://alidns.aliyuncs.com", "2015-01-09", action, params, into)
}

// callVPC calls an action of the Alibaba Cloud VPC API (RPC, version 2016-04-28).
func (a Aliyun) callVPC(ctx context.Context, action string, params url.Values, into any) error {
	params.Set("RegionId", a.Region)
	return a.callRPC(ctx, "vpc", "https://vpc."+a.Region+".aliyuncs.com", "2016-04-28", action, params, into)
}

func (a Aliyun) callRPC(ctx context.Context, product, defaultURL, version, action string, params url.Values, into any) error {
	return a.do(ctx, apiCall{action: product + ":" + action, defaultURL: defaultURL, parseError: parseAliyunError, decode: json.Unmarshal,
		request: request{Method: "POST", Path: "/", Query: encodeQuery(params),
			Header: map[string]string{"x-acs-action": action, "x-acs-version": version}},
		sign: func(r request, k Keys) http.Header {
			header := signAliyunACS3(r, k, rand.Text(), a.now()).Header
			header.Set("Accept", "application/json") // the Accept header is not part of the signature
			return header
		}}, into)
}

func parseAliyunError(answer []byte) (apiError, bool) {
	var e struct {
		Code, Message      string
		AccessDeniedDetail struct{ AuthAction string }
	}
	_ = json.Unmarshal(answer, &e) // Ignore the error: a body that is not JSON has no API error code.
	return apiError{Vendor: "Alibaba Cloud", Code: e.Code, Message: e.Message, Permission: e.AccessDeniedDetail.AuthAction},
		e.Code != ""
}
