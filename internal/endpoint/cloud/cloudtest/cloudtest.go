// Package cloudtest provides a fake cloud vendor API for tests. It is a local HTTP server that
// verifies request signatures, and that tests can make throttle, deny, fail or hang.
//
// It shares no code with the signers under test: it computes every signature itself, from the
// request as received. It must reject every request that the vendor would reject for its signature.
package cloudtest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// The credentials that a Server accepts.
const (
	ID     = "AKIDbaton"
	Secret = "s3cr3t/of+the=keys"
)

// Response is an HTTP response of the fake server.
type Response struct {
	Status int // HTTP status; 0 means 200
	Header http.Header
	Body   string
}

// Server is a fake of a vendor's API.
type Server struct {
	*httptest.Server
	mu       sync.Mutex
	hung     bool
	override func(action string) *Response
	actions  []string
	nonces   map[string]bool
}

// Vendor defines the protocol of one vendor's API.
type Vendor struct {
	// Action returns the name of the API action that a request calls.
	Action func(r *http.Request, body []byte) string
	// VerifySignature returns an error if the signature of a request is invalid.
	VerifySignature func(s *Server, r *http.Request, body []byte) error
	// Reject returns the response to a request with an invalid signature.
	Reject func(why error) Response
	// Respond returns the response to a correctly signed request. Calls are serialized.
	Respond func(r *http.Request, body []byte) Response
}

// Start starts a server, which stops when the test ends.
func Start(t *testing.T, v Vendor) *Server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return StartOn(t, listener, v)
}

// StartOn is like Start, but serves on the given listener, such as one in a network namespace.
func StartOn(t *testing.T, listener net.Listener, v Vendor) *Server {
	s := &Server{nonces: map[string]bool{}}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		s.mu.Lock()
		if s.hung {
			s.mu.Unlock()
			<-r.Context().Done()
			return
		}

		a := s.respond(v, r, body)
		s.mu.Unlock()
		for name, values := range a.Header {
			w.Header()[name] = values
		}
		w.WriteHeader(max(a.Status, http.StatusOK))
		io.WriteString(w, a.Body)
	})

	s.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	s.Start()
	t.Cleanup(s.Close)
	return s
}

func (s *Server) respond(v Vendor, r *http.Request, body []byte) Response {
	action := v.Action(r, body)
	s.actions = append(s.actions, action)
	if s.override != nil {
		if a := s.override(action); a != nil {
			return *a
		}
	}
	if err := v.VerifySignature(s, r, body); err != nil {
		return v.Reject(err)
	}
	return v.Respond(r, body)
}

// WithLock calls do while the server handles no request.
func (s *Server) WithLock(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// StopResponding makes all further requests hang.
func (s *Server) StopResponding() { s.WithLock(func() { s.hung = true }) }

// Override sets a function that replaces the vendor's response for every action for which it
// returns a response. Passing nil removes the override.
func (s *Server) Override(answer func(action string) *Response) {
	s.WithLock(func() { s.override = answer })
}

// TakeActions returns the actions that were requested since the previous call.
func (s *Server) TakeActions() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.actions
	s.actions = nil
	return taken
}

// authorization is a parsed Authorization header.
type authorization struct {
	scope         []string // credential scope, without the key ID
	signedHeaders []string
	signature     string
}

func parseAuthorization(r *http.Request, algorithm string) (authorization, error) {
	a := authorization{}
	rest, ok := strings.CutPrefix(r.Header.Get("Authorization"), algorithm+" ")
	if !ok {
		return a, fmt.Errorf("the Authorization header does not use %s", algorithm)
	}
	parts := map[string]string{}
	for _, p := range strings.Split(rest, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		parts[name] = value
	}
	credential := strings.Split(parts["Credential"], "/")
	if credential[0] != ID {
		return a, errors.New("unknown key ID")
	}
	a.scope, a.signedHeaders, a.signature = credential[1:], strings.Split(parts["SignedHeaders"], ";"), parts["Signature"]
	if !slices.IsSorted(a.signedHeaders) {
		return a, errors.New("the signed headers are not sorted")
	}
	return a, nil
}

// canonicalRequestHash returns the hash of the canonical request, which all three vendors sign.
func canonicalRequestHash(r *http.Request, body []byte, names []string, lower bool) string {
	var text strings.Builder
	pairs := strings.FieldsFunc(r.URL.RawQuery, func(c rune) bool { return c == '&' })
	for i, p := range pairs {
		name, value, _ := strings.Cut(p, "=")
		pairs[i] = escapeRFC3986(name) + "=" + escapeRFC3986(value)
	}
	slices.Sort(pairs)
	fmt.Fprintf(&text, "%s\n%s\n%s\n", r.Method, r.URL.EscapedPath(), strings.Join(pairs, "&"))
	for _, name := range names {
		value := strings.TrimSpace(r.Header.Get(name))
		if name == "host" {
			value = r.Host
		}
		if lower {
			value = strings.ToLower(value)
		}
		fmt.Fprintf(&text, "%s:%s\n", name, value)
	}

	fmt.Fprintf(&text, "\n%s\n%s", strings.Join(names, ";"), sha256Hex(body))
	return sha256Hex([]byte(text.String()))
}

// escapeRFC3986 escapes a query name or value as RFC 3986 requires, regardless of its original
// escaping.
func escapeRFC3986(part string) string {
	var text strings.Builder
	plain, err := url.QueryUnescape(part)
	if err != nil {
		return err.Error()
	}
	for _, b := range []byte(plain) {
		if b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9' || strings.IndexByte("-_.~", b) >= 0 {
			text.WriteByte(b)
		} else {
			fmt.Fprintf(&text, "%%%02X", b)
		}
	}
	return text.String()
}

func sha256Hex(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b)) }

func verifyHMAC(a authorization, toSign string, key ...string) error {
	k := []byte(key[0])
	for _, text := range append(key[1:], toSign) {
		m := hmac.New(sha256.New, k)
		m.Write([]byte(text))
		k = m.Sum(nil)
	}
	if want := hex.EncodeToString(k); a.signature != want {
		return errors.New("the signature does not match")
	}
	return nil
}

func requireSigned(names []string, all ...string) error {
	for _, name := range all {
		if !slices.Contains(names, name) {
			return fmt.Errorf("%s is not signed", name)
		}
	}
	return nil
}

func checkClockSkew(at time.Time, most time.Duration) error {
	if off := time.Since(at).Abs(); off > most {
		return fmt.Errorf("the time is off by %s", off)
	}
	return nil
}

// AWSVerifier returns a function that verifies AWS signatures for a service and region.
func AWSVerifier(service, region string) func(*Server, *http.Request, []byte) error {
	return func(_ *Server, r *http.Request, body []byte) error {
		a, err := parseAuthorization(r, "AWS4-HMAC-SHA256")
		if err != nil {
			return err
		}
		stamp := r.Header.Get("X-Amz-Date")
		at, err := time.Parse("20060102T150405Z", stamp)
		if err != nil {
			return err
		}
		if want := []string{stamp[:8], region, service, "aws4_request"}; !slices.Equal(a.scope, want) {
			return fmt.Errorf("the scope is %v, not %v", a.scope, want)
		}
		toSign := "AWS4-HMAC-SHA256\n" + stamp + "\n" + strings.Join(a.scope, "/") + "\n" + canonicalRequestHash(r, body, a.signedHeaders, false)
		return errors.Join(checkClockSkew(at, 15*time.Minute), requireSigned(a.signedHeaders, "host", "x-amz-date"),
			verifyHMAC(a, toSign, "AWS4"+Secret, a.scope[0], region, service, "aws4_request"))
	}
}

// VerifyAliyun verifies an Alibaba Cloud signature. It also rejects a reused nonce.
func VerifyAliyun(s *Server, r *http.Request, body []byte) error {
	a, err := parseAuthorization(r, "ACS3-HMAC-SHA256")
	if err != nil {
		return err
	}
	at, err := time.Parse(time.RFC3339, r.Header.Get("X-Acs-Date"))
	if err != nil {
		return err
	}
	for name := range r.Header {
		if name := strings.ToLower(name); strings.HasPrefix(name, "x-acs-") {
			err = errors.Join(err, requireSigned(a.signedHeaders, name))
		}
	}

	nonce := r.Header.Get("X-Acs-Signature-Nonce")
	if nonce == "" || s.nonces[nonce] {
		err = errors.Join(err, errors.New("the nonce is missing or was already used"))
	}
	s.nonces[nonce] = true
	if r.Header.Get("X-Acs-Content-Sha256") != sha256Hex(body) {
		err = errors.Join(err, errors.New("the content hash does not match the body"))
	}
	return errors.Join(err, checkClockSkew(at, 15*time.Minute),
		requireSigned(a.signedHeaders, "host", "x-acs-action", "x-acs-version", "x-acs-date", "x-acs-content-sha256"),
		verifyHMAC(a, "ACS3-HMAC-SHA256\n"+canonicalRequestHash(r, body, a.signedHeaders, false), Secret))
}

// TencentVerifier returns a function that verifies Tencent Cloud signatures for a service.
func TencentVerifier(service string) func(*Server, *http.Request, []byte) error {
	return func(_ *Server, r *http.Request, body []byte) error {
		a, err := parseAuthorization(r, "TC3-HMAC-SHA256")
		if err != nil {
			return err
		}
		stamp := r.Header.Get("X-Tc-Timestamp")
		seconds, err := strconv.ParseInt(stamp, 10, 64)
		if err != nil {
			return err
		}
		at := time.Unix(seconds, 0)
		if want := []string{at.UTC().Format(time.DateOnly), service, "tc3_request"}; !slices.Equal(a.scope, want) {
			return fmt.Errorf("the scope is %v, not %v", a.scope, want)
		}
		toSign := "TC3-HMAC-SHA256\n" + stamp + "\n" + strings.Join(a.scope, "/") + "\n" + canonicalRequestHash(r, body, a.signedHeaders, true)
		return errors.Join(checkClockSkew(at, 5*time.Minute), requireSigned(a.signedHeaders, "content-type", "host"),
			verifyHMAC(a, toSign, "TC3"+Secret, a.scope[0], service, "tc3_request"))
	}
}
