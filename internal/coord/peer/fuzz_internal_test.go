package peer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// fuzzRequest has the field types that real requests have: numbers, names, sets and lists.
type fuzzRequest struct {
	Epoch  cluster.Epoch    `json:"epoch"`
	Holder cluster.NodeName `json:"holder"`
	Want   gtid.Set         `json:"want,omitzero"`
	Rows   []string         `json:"rows"`
	Length time.Duration    `json:"length"`
}

// deadlineRecorder is a response recorder that accepts write deadlines, which a stream requires.
type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

// FuzzRequest checks that every request gets a response or is rejected with a reason, and that a
// malformed request never reaches a handler.
func FuzzRequest(f *testing.F) {
	complete, err := json.Marshal(fuzzRequest{Epoch: 7, Holder: "db1", Want: gtid.MustParse("0-1-5,0-2-9"),
		Rows: []string{"a"}, Length: time.Second})
	if err != nil {
		f.Fatal(err)
	}
	f.Add("call", "db2", complete)
	f.Add("stream", "db2", complete)
	f.Add("call", "stranger", complete)
	for i := 0; i < len(complete); i += 7 {
		f.Add("call", "db2", complete[:i])
		f.Add("stream", "db2", complete[i:])
	}
	f.Add("call", "db2", []byte(`{"epoch":-1,"want":"0-1-99999999999999999999"}`))
	f.Add("call", "db2", bytes.Repeat([]byte(`[`), 20000))
	f.Add("../call", "db2", []byte("null"))
	at := netip.MustParseAddrPort("127.0.0.1:1")
	f.Fuzz(func(t *testing.T, path, from string, body []byte) {
		l := &Link{opts: Options{Self: "db1", StreamIdleTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
			Nodes: map[cluster.NodeName]netip.AddrPort{"db1": at, "db2": at}}, mux: http.NewServeMux()}
		calls := 0
		l.Handle("call", JSONHandler(func(_ context.Context, caller cluster.NodeName, q fuzzRequest) (fuzzRequest, error) {
			if calls++; caller != "db2" {
				t.Errorf("unauthorized caller %q reached the handler", caller)
			}
			return q, nil
		}))

		l.HandleStream("stream", JSONStreamHandler(func(_ context.Context, caller cluster.NodeName, q fuzzRequest, w io.Writer) error {
			if calls++; caller != "db2" {
				t.Errorf("unauthorized caller %q reached the handler", caller)
			}
			_, err := io.WriteString(w, q.Want.String())
			return err
		}))

		r := httptest.NewRequest(http.MethodPost, "https://db1"+apiPathPrefix+url.PathEscape(path), bytes.NewReader(body))
		chain := []*x509.Certificate{{Subject: pkix.Name{CommonName: from}, DNSNames: []string{from}}}
		r.TLS = &tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}}
		w := deadlineRecorder{httptest.NewRecorder()}
		l.mux.ServeHTTP(w, r)
		var q fuzzRequest
		readable := json.Unmarshal(body, &q) == nil
		if valid := from == "db2" && (path == "call" || path == "stream") && readable && len(body) <= maxBodyBytes; valid != (calls == 1) {
			t.Errorf("request %q from %q to %q: %d handler calls, status %d", body, from, path, calls, w.Code)
		}
		switch w.Code {
		case http.StatusOK:
			if path == "call" && (!readable || calls != 1) {
				t.Errorf("request %q from %q unexpectedly succeeded: %s", body, from, w.Body)
			}
		case http.StatusMovedPermanently, http.StatusTemporaryRedirect:
			if calls != 0 { // redirect of a non-canonical path
				t.Errorf("request %q from %q was redirected after a handler ran", body, from)
			}
		case http.StatusUnprocessableEntity, http.StatusForbidden, http.StatusBadRequest,
			http.StatusNotFound, http.StatusMethodNotAllowed:
			if calls != 0 || w.Body.Len() == 0 {
				t.Errorf("request %q from %q: status %d without a reason, or after a handler ran", body, from, w.Code)
			}
		default:
			t.Errorf("request %q from %q: unexpected status %d", body, from, w.Code)
		}
	})
}

// FuzzStream_IsCompleteOnlyIfChecksumMatches checks that a stream counts as complete only if the checksum of the received data
// matches the trailer.
func FuzzStream_IsCompleteOnlyIfChecksumMatches(f *testing.F) {
	sum := sha256.Sum256([]byte("rows"))
	f.Add([]byte("rows"), hex.EncodeToString(sum[:]), "")
	f.Add([]byte("row"), hex.EncodeToString(sum[:]), "")
	f.Add([]byte("rows"), "", "")
	f.Add([]byte("rows"), hex.EncodeToString(sum[:]), "the+disk+is+full%zz")
	f.Fuzz(func(t *testing.T, body []byte, sentSum, failed string) {
		trailer := http.Header{}
		for name, value := range map[string]string{checksumTrailer: sentSum, errorTrailer: failed} {
			if value != "" {
				trailer.Set(name, value)
			}
		}

		late := time.AfterFunc(time.Hour, func() {})
		r := &streamReader{cancel: func(error) {}, timedOut: func() bool { return false }, idleTimer: late, idleTimeout: time.Hour,
			checksum: sha256.New(), sender: "db2", path: "p",
			response: &http.Response{Body: io.NopCloser(bytes.NewReader(body)), Trailer: trailer}}
		defer r.Close()
		got, err := io.ReadAll(r)
		actualSum := sha256.Sum256(body)
		complete := failed == "" && sentSum == hex.EncodeToString(actualSum[:])
		if !bytes.Equal(got, body) || (err == nil) != complete {
			t.Errorf("body %q with checksum %q and error trailer %q: got %q, %v", body, sentSum, failed, got, err)
		}
		var refused RemoteError
		if failed != "" && !errors.As(err, &refused) {
			t.Errorf("got error %v, want a Refusal with the sender's error", err)
		}
	})
}
