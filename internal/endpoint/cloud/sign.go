package cloud

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// request is an HTTP request to be signed. The signing functions are pure: they take the time and
// the nonce as arguments. The request must be sent exactly as signed, with the headers that signing
// returns and the query string from encodeQuery.
type request struct {
	Method string
	Host   string
	Path   string // URL path; starts with a slash and is not escaped
	Query  string // query string as encodeQuery formats it
	Header map[string]string
	Body   []byte
}

// signature holds a request signature, and the intermediate values of the calculation that the
// vendors' documentation describes.
type signature struct {
	Canonical    string // the canonical request
	StringToSign string
	Signature    string // the signature in hexadecimal
	Header       http.Header
}

// encodeQuery formats parameters with the order and escaping that signing requires (RFC 3986: a
// space is %20).
func encodeQuery(v url.Values) string { return strings.ReplaceAll(v.Encode(), "+", "%20") }

// signAWSV4 signs a request for AWS, as described in
// https://docs.aws.amazon.com/IAM/latest/UserGuide/create-signed-request.html. It supports neither
// S3 paths nor paths that need escaping, which AWS requires to be escaped twice.
func signAWSV4(r request, k Keys, region, service string, at time.Time) signature {
	const algorithm = "AWS4-HMAC-SHA256"
	stamp := at.UTC().Format("20060102T150405Z")
	day := stamp[:8]
	header := r.mergeHeaders("X-Amz-Date", stamp, "X-Amz-Security-Token", k.Token)
	canonical, names := r.canonicalForm(header, slices.Sorted(maps.Keys(header)), strings.TrimSpace)
	scope := strings.Join([]string{day, region, service, "aws4_request"}, "/")
	s := signature{Canonical: canonical, StringToSign: strings.Join([]string{algorithm, stamp, scope, sha256Hex(canonical)}, "\n")}
	key := hmacChain([]byte("AWS4"+k.Secret), day, region, service, "aws4_request")
	return s.finalize(header, key, algorithm+" Credential="+k.ID+"/"+scope+", SignedHeaders="+names+", Signature=")
}

// signAliyunACS3 signs a request for Alibaba Cloud, as described in
// https://www.alibabacloud.com/help/en/sdk/product-overview/v3-request-structure-and-signature. The
// request must have the x-acs-action and x-acs-version headers. A nonce must not be reused.
func signAliyunACS3(r request, k Keys, nonce string, at time.Time) signature {
	const algorithm = "ACS3-HMAC-SHA256"
	header := r.mergeHeaders("x-acs-date", at.UTC().Format(time.RFC3339), "x-acs-signature-nonce", nonce,
		"x-acs-content-sha256", sha256Hex(string(r.Body)), "x-acs-security-token", k.Token)
	canonical, names := r.canonicalForm(header, slices.Sorted(maps.Keys(header)), strings.TrimSpace)
	s := signature{Canonical: canonical, StringToSign: algorithm + "\n" + sha256Hex(canonical)}
	return s.finalize(header, []byte(k.Secret), algorithm+" Credential="+k.ID+",SignedHeaders="+names+",Signature=")
}

// signTencentTC3 signs a request for Tencent Cloud, as described in
// https://cloud.tencent.com/document/api/213/30654. As in that documentation, it signs the content
// type, the host and the action. The request must have all three.
func signTencentTC3(r request, k Keys, service string, at time.Time) signature {
	const algorithm = "TC3-HMAC-SHA256"
	stamp, day := strconv.FormatInt(at.Unix(), 10), at.UTC().Format(time.DateOnly)
	header := r.mergeHeaders("X-TC-Timestamp", stamp, "X-TC-Token", k.Token)
	signed := []string{"content-type", "host", "x-tc-action"}
	canonical, names := r.canonicalForm(header, signed, func(v string) string { return strings.ToLower(strings.TrimSpace(v)) })
	scope := day + "/" + service + "/tc3_request"
	s := signature{Canonical: canonical, StringToSign: strings.Join([]string{algorithm, stamp, scope, sha256Hex(canonical)}, "\n")}
	key := hmacChain([]byte("TC3"+k.Secret), day, service, "tc3_request")
	return s.finalize(header, key, algorithm+" Credential="+k.ID+"/"+scope+", SignedHeaders="+names+", Signature=")
}

// mergeHeaders returns the request's headers, its host, and the given name-value pairs whose value
// is not empty. Header names are in lower case.
func (r request) mergeHeaders(more ...string) map[string]string {
	all := map[string]string{"host": r.Host}
	for name, value := range r.Header {
		all[strings.ToLower(name)] = value
	}
	for pair := range slices.Chunk(more, 2) {
		if pair[1] != "" {
			all[strings.ToLower(pair[0])] = pair[1]
		}
	}
	return all
}

// canonicalForm returns the canonical request, which all three vendors sign, and the signed header
// names joined by semicolons.
func (r request) canonicalForm(header map[string]string, signed []string, trim func(string) string) (text, names string) {
	var lines strings.Builder
	for _, name := range signed {
		lines.WriteString(name + ":" + trim(header[name]) + "\n")
	}
	names = strings.Join(signed, ";")
	path := (&url.URL{Path: r.Path}).EscapedPath()
	return strings.Join([]string{r.Method, path, r.Query, lines.String(), names, sha256Hex(string(r.Body))}, "\n"), names
}

// finalize computes the signature and sets the headers to send.
func (s signature) finalize(header map[string]string, key []byte, authorization string) signature {
	s.Signature = hex.EncodeToString(hmacChain(key, s.StringToSign))
	s.Header = http.Header{}
	for name, value := range header {
		s.Header.Set(name, value)
	}
	s.Header.Set("Authorization", authorization+s.Signature)
	return s
}

func sha256Hex(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// hmacChain computes the HMAC-SHA256 of each text in turn, using each result as the key for the
// next text.
func hmacChain(key []byte, texts ...string) []byte {
	for _, text := range texts {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(text))
		key = m.Sum(nil)
	}
	return key
}
