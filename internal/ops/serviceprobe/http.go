package serviceprobe

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/platform/httpclient"
	"github.com/baton-db/baton/internal/platform/jsonpointer"
)

// probeHTTP requests the check's URL on a new connection. It uses no proxy and follows no redirect,
// because either could lead to the VIP. A standby node would then test the active node instead of
// itself.
func probeHTTP(ctx context.Context, check config.ServiceCheck) error {
	tlsConfig, err := pki.Files{CA: check.TLS.CA, Cert: check.TLS.Cert, Key: check.TLS.Key}.ClientTLS()
	if err != nil {
		return err
	}
	tlsConfig.ServerName, tlsConfig.InsecureSkipVerify = check.Host, check.Insecure
	header := http.Header{"User-Agent": {"baton-health-check"}}
	if check.Host != "" {
		header.Set("Host", check.Host)
	}

	client := httpclient.Client{TLS: tlsConfig, NoProxy: true, NoRedirects: true}
	status, body, err := client.DoWithStatus(ctx, httpclient.Request{Method: http.MethodGet, URL: check.HTTP, Header: header})
	if response := (*httpclient.StatusError)(nil); errors.As(err, &response) {
		body = response.Body
	} else if err != nil {
		return err
	}
	if err := checkHTTPStatus(status, check.Status); err != nil || check.JSON == "" {
		return err
	}
	return checkJSONField(body, check.JSON, check.Equals)
}

// checkHTTPStatus returns an error if the HTTP status differs from want. If want is 0, any 2xx status
// passes.
func checkHTTPStatus(status, want int) error {
	switch {
	case status == want, want == 0 && status/100 == 2:
		return nil
	case want != 0:
		return fmt.Errorf("status %d, expected %d", status, want)
	case status/100 == 3:
		return fmt.Errorf("status %d: redirects are not followed; change the URL, or set status: %[1]d", status)
	}
	return fmt.Errorf("status %d", status)
}

func checkJSONField(body []byte, pointer, want string) error {
	value, err := jsonpointer.Resolve(body, pointer)
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax) && len(body) == httpclient.MaxResponseBytes:
		return fmt.Errorf("the response is larger than %d bytes", httpclient.MaxResponseBytes)
	case errors.As(err, &syntax):
		return fmt.Errorf("the response is not JSON: %w", err)
	case err != nil:
		return err
	case value != want && !isSameNumber(value, want) && !isSameBoolean(value, want):
		return fmt.Errorf("%s is %s, expected %s", pointer, cmp.Or(value, "empty"), want)
	}
	return nil
}

// isSameBoolean reports whether want is a YAML spelling, such as True, of the JSON boolean value.
func isSameBoolean(value, want string) bool {
	return (value == "true" || value == "false") && strings.EqualFold(value, want)
}

// isSameNumber reports whether two texts are the same number, such as 1 and 1.0.
func isSameNumber(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}
