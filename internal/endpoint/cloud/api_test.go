package cloud

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
)

// The cases are errors that the vendors document, each with its expected kind.
func TestAPIError_ClassifiesDocumentedCodes(t *testing.T) {
	for _, tt := range []struct {
		status        int
		code, message string
		want          errorKind
	}{
		// https://docs.aws.amazon.com/AWSEC2/latest/APIReference/errors-overview.html
		{503, "RequestLimitExceeded", "Request limit exceeded.", kindThrottled},
		{403, "UnauthorizedOperation", "You are not authorized to perform this operation.", kindPermissionDenied},
		{401, "AuthFailure", "AWS was not able to validate the provided access credentials", kindInvalidCredentials},
		{400, "InvalidAllocationID.NotFound", "The allocation ID 'eipalloc-1' does not exist", kindNotFound},
		{400, "RequestExpired", "Request has expired.", kindClockSkew},
		{403, "SignatureDoesNotMatch", "Signature expired: 20150830T123600Z is now earlier than 20150830T124000Z",
			kindClockSkew},
		{403, "SignatureDoesNotMatch", "The request signature we calculated does not match", kindInvalidCredentials},
		{403, "ExpiredToken", "The security token included in the request is expired", kindInvalidCredentials},
		{500, "InternalError", "An internal error has occurred", kindServerError},
		{503, "Unavailable", "The server is overloaded and can't handle the request.", kindServerError},
		{400, "IncorrectInstanceState", "Instance is in an incorrect state", kindRejected},
		// https://docs.aws.amazon.com/Route53/latest/APIReference/API_ChangeResourceRecordSets.html
		{400, "PriorRequestNotComplete", "The request was rejected because Route 53 was still processing a prior request.",
			kindThrottled},
		{404, "NoSuchHostedZone", "No hosted zone found with ID: Z1", kindNotFound},
		// https://www.alibabacloud.com/help/en/ecs/developer-reference/api-error-codes
		{404, "InvalidAccessKeyId.NotFound", "Specified access key is not found.", kindInvalidCredentials},
		{400, "InvalidTimeStamp.Expired", "Specified time stamp or date value is expired.", kindClockSkew},
		{400, "Throttling.User", "Request was denied due to user flow control.", kindThrottled},
		{403, "Forbidden.RAM", "User not authorized to operate on the specified resource.", kindPermissionDenied},
		{400, "Forbidden", "User not authorized to operate on the specified resource.", kindPermissionDenied},
		{400, "Forbidden.UnassociateMaster", "Unassociating a master instance is not allowed unless the parameter Force is True.", kindRejected},
		{404, "InvalidAllocationId.NotFound", "Specified allocation ID is not found", kindNotFound},
		{400, "InvalidDomainName.NoExist", "The specified domain name does not exist.", kindNotFound},
		{503, "ServiceUnavailable", "The request has failed due to a temporary failure of the server.", kindServerError},
		{400, "IncorrectEipStatus", "Current elastic IP status does not support this operation.", kindRejected},
		// https://cloud.tencent.com/document/api/213/30435
		{0, "RequestLimitExceeded", "", kindThrottled},
		{0, "AuthFailure.SignatureExpire", "", kindClockSkew},
		{0, "AuthFailure.SecretIdNotFound", "", kindInvalidCredentials},
		{0, "AuthFailure.UnauthorizedOperation", "", kindPermissionDenied},
		{0, "ResourceNotFound", "", kindNotFound},
		{0, "InternalError", "", kindServerError},
		{0, "InvalidParameterValue", "", kindRejected},
		// https://developers.cloudflare.com/api, and its errors of DNS records
		{403, "10000", "Authentication error", kindInvalidCredentials},
		{400, "9109", "Invalid access token", kindInvalidCredentials},
		{429, "10429", "", kindThrottled},
		{404, "7003", "Could not route to /zones/x", kindNotFound},
		{400, "9021", "Invalid TTL.", kindRejected},
		// Responses without an error code.
		{429, "", "", kindThrottled}, {401, "", "", kindInvalidCredentials}, {403, "", "", kindPermissionDenied},
		{502, "", "", kindServerError}, {418, "", "", kindRejected},
	} {
		f := &apiError{Vendor: "the vendor", Action: "ec2:It", Status: tt.status, Code: tt.code, Message: tt.message}
		if f.kind() != tt.want {
			t.Errorf("%d %s %s: %v has kind %d, want %d", tt.status, tt.code, tt.message, f, f.kind(), tt.want)
		}
	}
}

func testKeys() Keys {
	return Keys{ID: cloudtest.ID, Secret: cloudtest.Secret}
}

// vendorCalls returns one API call for each vendor.
func vendorCalls(at string) map[string]func(context.Context) error {
	a := APIClient{URL: at, Keys: testKeys()}
	var into struct{ Anything string }
	return map[string]func(context.Context) error{
		"AWS": func(ctx context.Context) error {
			return AWS{APIClient: a, Region: "eu-central-1"}.callEC2(ctx, "DescribeAddresses", url.Values{}, &into)
		},
		"Alibaba Cloud": func(ctx context.Context) error {
			return Aliyun{APIClient: a, Region: "cn-hangzhou"}.callVPC(ctx, "DescribeEipAddresses", url.Values{}, &into)
		},
		"Tencent Cloud": func(ctx context.Context) error {
			return Tencent{APIClient: a, Region: "ap-guangzhou"}.callVPC(ctx, "DescribeHaVips", struct{}{}, &into)
		},
		"Cloudflare": func(ctx context.Context) error {
			return Cloudflare{APIClient: APIClient{URL: at, Keys: Keys{Token: cloudtest.Secret}}}.callDNS(ctx,
				"GET", "z", "", nil, nil, &into)
		},
	}
}

func TestRoute53_ChoosesSigningRegionByAWSPartition(t *testing.T) {
	for region, signingRegion := range map[string]string{"": "us-east-1", "eu-central-1": "us-east-1",
		"cn-north-1": "cn-northwest-1", "us-gov-east-1": "us-gov-west-1"} {
		s := cloudtest.Start(t, cloudtest.Vendor{
			VerifySignature: cloudtest.AWSVerifier("route53", signingRegion),
			Reject:          func(reason error) cloudtest.Response { return cloudtest.Response{Status: 403, Body: reason.Error()} },
			Action:          func(r *http.Request, _ []byte) string { return r.Method },
			Respond:         func(*http.Request, []byte) cloudtest.Response { return cloudtest.Response{Body: "<Answer/>"} },
		})
		a := AWS{APIClient: APIClient{URL: s.URL, Keys: Keys{ID: cloudtest.ID, Secret: cloudtest.Secret}}, Region: region}
		if err := a.callRoute53(t.Context(), "GetHostedZone", "GET", "hostedzone/Z1", nil, nil, &struct{}{}); err != nil {
			t.Errorf("%s: %v", region, err)
		}
	}
}

func TestAPIError_RedactsSecretInResponse(t *testing.T) {
	for name, body := range map[string]string{
		"HTML page": "<html>you said " + cloudtest.Secret + "</html>",
		"JSON error": `{"Response":{"Error":{"Code":"X","Message":"` + cloudtest.Secret + `"}},"Code":"X","Message":"` +
			cloudtest.Secret + `","success":false,"errors":[{"code":1,"message":"` + cloudtest.Secret + `"}]}`,
		"AWS XML error": `<Response><Errors><Error><Code>X</Code><Message>` + cloudtest.Secret +
			`</Message></Error></Errors></Response>`,
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, body)
		}))
		for vendor, call := range vendorCalls(s.URL) {
			err := call(t.Context())
			var f *apiError
			if !errors.As(err, &f) || strings.Contains(err.Error(), cloudtest.Secret) {
				t.Errorf("%s, %s: %v", vendor, name, err)
			}
		}
		s.Close()
	}
}

func TestAPIClient_ReportsBadResponseAndDialError(t *testing.T) {
	page := httptest.NewServer(http.HandlerFunc(
		func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>log in to the wireless network") }))
	defer page.Close()
	gone := httptest.NewServer(nil)
	gone.Close()
	for vendor, call := range vendorCalls(page.URL) {
		if err := call(t.Context()); err == nil || !strings.Contains(err.Error(), "unexpected response") {
			t.Errorf("%s, HTML page: %v", vendor, err)
		}
	}
	for vendor, call := range vendorCalls(gone.URL) {
		if err := call(t.Context()); err == nil || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("%s, closed port: %v", vendor, err)
		}
	}
}

func TestParseAccessKeys_RequiresIDAndSecret(t *testing.T) {
	if k, err := ParseAccessKeys(" AKID : s3cr3t/+=:x\n"); err != nil || k != (Keys{ID: "AKID", Secret: "s3cr3t/+=:x"}) {
		t.Errorf("got %v, %v", k.ID, err)
	}
	for _, text := range []string{"", "s3cr3t", ":s3cr3t", "AKID:", "AKID: s3 cr3t"} {
		if _, err := ParseAccessKeys(text); err == nil || strings.Contains(err.Error(), "cr3t") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// startFakeMetadata starts a fake instance metadata service that follows the vendor's
// documentation.
func startFakeMetadata(t *testing.T, i *InstanceRole, requests *atomic.Int32, role string) {
	const session = "t0ken"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch {
		case i.TokenPath != "" && r.URL.Path == i.TokenPath && r.Method == http.MethodPut && r.Header.Get(i.TokenTTLHeader) != "":
			fmt.Fprint(w, session)
		case i.TokenPath != "" && r.Header.Get(i.TokenHeader) != session:
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == i.RolesPath && role != "":
			fmt.Fprint(w, "baton\n")
		case r.URL.Path == i.RolesPath+"baton":
			fmt.Fprint(w, role)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))

	t.Cleanup(s.Close)
	i.URL = s.URL
}

func TestInstanceRole_FetchesAndCachesKeys(t *testing.T) {
	now := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		make func() *InstanceRole
		role string
	}{
		// https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/instance-metadata-security-credentials.html
		"EC2": {NewEC2Role, `{"Code":"Success","LastUpdated":"2026-11-21T11:00:00Z","Type":"AWS-HMAC","AccessKeyId":"AK","SecretAccessKey":"SK","Token":"TK","Expiration":"2026-11-21T13:00:00Z"}`},
		// https://www.alibabacloud.com/help/en/ecs/user-guide/instance-ram-roles
		"ECS": {NewECSRole, `{"AccessKeyId":"AK","AccessKeySecret":"SK","Expiration":"2026-11-21T13:00:00Z","SecurityToken":"TK","LastUpdated":"2026-11-21T11:00:00Z","Code":"Success"}`},
		// https://cloud.tencent.com/document/product/213/4934
		"CVM": {NewCVMRole, fmt.Sprintf(`{"TmpSecretId":"AK","TmpSecretKey":"SK","ExpiredTime":%d,"Expiration":"2026-11-21T13:00:00Z","Token":"TK","Code":"Success"}`, now.Add(time.Hour).Unix())},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			i := tt.make()
			clock := now
			i.WallClock = func() time.Time { return clock }
			startFakeMetadata(t, i, &requests, tt.role)
			want := Keys{ID: "AK", Secret: "SK", Token: "TK"}
			for range 2 {
				if got, err := i.AccessKeys(t.Context()); err != nil || got != want {
					t.Fatalf("got %v, %v", got, err)
				}
			}

			once := requests.Load()
			if most := int32(3); once > most {
				t.Errorf("%d requests for credentials that are valid for an hour", once)
			}
			clock = now.Add(59 * time.Minute)
			if _, err := i.AccessKeys(t.Context()); err != nil || requests.Load() == once {
				t.Errorf("credentials that expire in one minute were not refreshed: %v", err)
			}
		})
	}
}

func TestInstanceRole_ReportsMetadataErrors(t *testing.T) {
	for role, wantErr := range map[string]string{
		"":                           "no role is attached to this instance",
		`{"Code":"Failed"}`:          "no credentials returned for the role baton (\"Failed\")",
		`{"SecretAccessKey":"s3cr3t`: "the metadata service's response for the instance role has an unexpected format",
		`{"Code":"Success","AccessKeyId":"AK","SecretAccessKey":"s3cr3t"}`: "no credentials returned for the role baton",
	} {
		i := NewEC2Role()
		startFakeMetadata(t, i, new(atomic.Int32), role)
		if _, err := i.AccessKeys(t.Context()); err == nil || !strings.Contains(err.Error(), wantErr) ||
			strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s: %v", role, err)
		}
	}

	gone := NewEC2Role()
	gone.URL = "http://127.0.0.1:1"
	if _, err := gone.AccessKeys(t.Context()); err == nil || !strings.Contains(err.Error(), "from the AWS metadata service") {
		t.Errorf("no service: %v", err)
	}
}

// The fake servers must reject a request that differs in any way from what was signed.
func TestFakeServer_RejectsTamperedRequests(t *testing.T) {
	change := map[string]func(*http.Request){
		"unmodified request": func(*http.Request) {},
		"another body":       func(r *http.Request) { r.Header.Set("X-Acs-Content-Sha256", "00") },
		"another query":      func(r *http.Request) { r.URL.RawQuery += "&x=1" },
		"another host":       func(r *http.Request) { r.Host = "elsewhere" },
		"another method":     func(r *http.Request) { r.Method = "PATCH" },
		"no authorization":   func(r *http.Request) { r.Header.Del("Authorization") },
		"an unknown key": func(r *http.Request) {
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), cloudtest.ID, "AKother", 1))
		},
		"another time": func(r *http.Request) {
			r.Header.Set("X-Amz-Date", "20150830T123600Z")
			r.Header.Set("X-Acs-Date", "2015-08-30T12:36:00Z")
			r.Header.Set("X-Tc-Timestamp", "1440938160")
		},
	}

	for vendor, signed := range map[string]func(*cloudtest.Server, *http.Request, []byte) error{
		"AWS": cloudtest.AWSVerifier("ec2", "eu-central-1"), "Alibaba Cloud": cloudtest.VerifyAliyun,
		"Tencent Cloud": cloudtest.TencentVerifier("vpc"),
	} {
		for name, do := range change {
			if vendor != "Alibaba Cloud" && name == "another body" {
				continue
			}
			var verdict error
			s := cloudtest.Start(t, cloudtest.Vendor{
				Action: func(*http.Request, []byte) string { return "" },
				VerifySignature: func(s *cloudtest.Server, r *http.Request, body []byte) error {
					do(r)
					verdict = signed(s, r, body)
					return nil
				},
				Respond: func(*http.Request, []byte) cloudtest.Response { return cloudtest.Response{} },
			})

			_ = vendorCalls(s.URL)[vendor](t.Context()) // the response is empty
			s.WithLock(func() {
				if (verdict == nil) != (name == "unmodified request") {
					t.Errorf("%s, %s: %v", vendor, name, verdict)
				}
			})
		}
	}
}
