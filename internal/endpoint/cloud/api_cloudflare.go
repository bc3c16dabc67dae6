package cloud

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
)

// Cloudflare is a client for the Cloudflare API (version 4). It uses only the Token field of its
// Keys.
type Cloudflare struct{ APIClient }

// callDNS calls the DNS records API of a zone and decodes the result. path is relative to the
// zone's dns_records URL. A body is sent as JSON.
func (c Cloudflare) callDNS(ctx context.Context, method, zone, path string, query url.Values, body, into any) error {
	r := request{Method: method, Path: "/client/v4/zones/" + zone + "/dns_records" + path, Query: encodeQuery(query)}
	if body != nil {
		var err error
		if r.Body, err = json.Marshal(body); err != nil {
			return err
		}
	}

	permission := "DNS:Edit"
	if method == http.MethodGet {
		permission = "DNS:Read"
	}
	return c.do(ctx, apiCall{action: permission, defaultURL: "https://api.cloudflare.com", request: r, parseError: parseCloudflareError,
		sign: func(r request, k Keys) http.Header {
			header := http.Header{"Authorization": {"Bearer " + k.Token}}
			if r.Body != nil {
				header.Set("Content-Type", "application/json")
			}
			return header
		},
		decode: func(answer []byte, into any) error {
			return json.Unmarshal(answer, &struct {
				Result any `json:"result"`
			}{into})
		}}, into)
}

func parseCloudflareError(answer []byte) (apiError, bool) {
	var e struct {
		Success *bool
		Errors  []struct {
			Code    int
			Message string
		}
	}
	f := apiError{Vendor: "Cloudflare"}
	if json.Unmarshal(answer, &e) != nil || e.Success == nil || *e.Success {
		return f, false
	}
	if len(e.Errors) > 0 {
		f.Code, f.Message = strconv.Itoa(e.Errors[0].Code), e.Errors[0].Message
	}
	return f, true
}
