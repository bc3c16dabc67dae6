package cloud

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// apiError is an error returned by a vendor's API.
type apiError struct {
	Vendor string
	Action string // The API action that failed. The required permission has the same name.
	Status int    // HTTP status; 0 for an error in a 200 response
	Code   string // the vendor's error code
	// Message is the vendor's error message, with secrets removed.
	Message string
	// Permission is the missing permission, if the vendor names one that differs from Action.
	Permission string

	retryAfter time.Duration
}

// errorKind groups API errors that have the same remedy.
type errorKind int

// The kinds of API errors.
const (
	kindRejected           errorKind = iota // the request conflicts with the current state
	kindThrottled                           // too many requests; retry later
	kindPermissionDenied                    // a permission is missing
	kindInvalidCredentials                  // the credentials are unknown or wrong
	kindClockSkew                           // the host's clock differs from the vendor's
	kindNotFound                            // the resource does not exist
	kindServerError                         // internal error at the vendor; retry later
)

// errorCodePatterns maps substrings of the vendors' documented error codes to error kinds. The
// first match wins, so InvalidAccessKeyId.NotFound is a credentials error.
var errorCodePatterns = [...]struct {
	kind  errorKind
	codes []string
}{
	{kindClockSkew, []string{"RequestExpired", "RequestTimeTooSkewed", "InvalidTimeStamp",
		"IllegalTimestamp", "SignatureExpire"}},
	{kindThrottled, []string{"Throttl", "RequestLimitExceeded", "TooManyRequests", "PriorRequestNotComplete", "10429"}},
	{kindPermissionDenied, []string{"UnauthorizedOperation", "AccessDenied", "Forbidden.RAM", "Forbidden.SubUser", "Forbidden.HaVip",
		"Forbidden.NotSupportRAM", "Forbbiden", "NoPermission", "OptInRequired"}},
	{kindInvalidCredentials, []string{"AuthFailure", "InvalidClientTokenId", "SignatureDoesNotMatch",
		"IncompleteSignature", "UnrecognizedClient",
		"MissingAuthenticationToken", "ExpiredToken", "InvalidAccessKeyId", "InvalidSecurityToken",
		"10000", "9109", "6003", "6111"}},
	{kindNotFound, []string{"NotFound", "NoSuch", "NotExist", "NoExist", "NotBelong", "81044", "7003"}},
	{kindServerError, []string{"InternalError", "InternalFailure", "ServiceUnavailable", "Unavailable"}},
}

// kind classifies the error by its message, code and HTTP status.
func (f *apiError) kind() errorKind {
	if strings.Contains(f.Message, "Signature expired") || strings.Contains(f.Message, "Signature not yet current") {
		return kindClockSkew // Use the message: AWS has one code for clock skew and a wrong secret.
	}
	for _, s := range errorCodePatterns {
		for _, code := range s.codes {
			if strings.Contains(f.Code, code) {
				return s.kind
			}
		}
	}

	switch {
	case f.Code == "Forbidden": // Match exactly, because Alibaba Cloud's Forbidden.* codes have many meanings.
		return kindPermissionDenied
	case f.Status == 429:
		return kindThrottled
	case f.Status == 401:
		return kindInvalidCredentials
	case f.Status == 403:
		return kindPermissionDenied
	case f.Status >= 500:
		return kindServerError
	}
	return kindRejected
}

func (f *apiError) Error() string {
	detail := f.Message
	if f.Code != "" {
		detail = strings.TrimSuffix(f.Code+": "+f.Message, ": ")
	}
	if f.Status != 0 {
		detail = fmt.Sprintf("%d %s", f.Status, detail)
	}
	detail = " (" + strings.TrimSpace(detail) + ")"
	format := map[errorKind]string{
		kindRejected:           "%s rejected the request",
		kindThrottled:          "%s is throttling requests",
		kindInvalidCredentials: "%s rejected the credentials: unknown key ID or wrong secret",
		kindClockSkew:          "this host's clock differs from that of %s",
		kindNotFound:           "%s did not find the resource",
		kindServerError:        "%s had an internal error",
	}[f.kind()]

	text := fmt.Sprintf(format, f.Vendor)
	switch {
	case f.kind() == kindPermissionDenied:
		text = "the credentials lack the permission " + cmp.Or(f.Permission, f.Action)
	case f.kind() == kindInvalidCredentials && f.Code == "10000": // Cloudflare uses this code for both an unknown token and a missing permission
		text = fmt.Sprintf("%s rejected the token: it is unknown or lacks the permission %s", f.Vendor, f.Action)
	}
	return f.Action + ": " + text + detail
}

// throttleDelay is the retry delay after throttling if the API does not specify one.
const throttleDelay = time.Second

// RetryAfter returns how long the caller should wait before the next request.
func (f *apiError) RetryAfter() time.Duration {
	if f.retryAfter == 0 && f.kind() == kindThrottled {
		return throttleDelay
	}
	return f.retryAfter
}
