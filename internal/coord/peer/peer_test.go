package peer_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// testCA is a cluster CA with a directory for the certificates of its nodes.
type testCA struct {
	*pki.Authority
	dir string
	now time.Time // the time at which the certificates are issued
}

func newAuthority(t *testing.T) testCA { return newAuthorityAt(t, time.Now()) }

func newAuthorityAt(t *testing.T, now time.Time) testCA {
	t.Helper()
	a, err := pki.NewAuthority("shop", now)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := a.KeyPair().Write(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	return testCA{a, dir, now}
}

func (a testCA) identity(t *testing.T, node cluster.NodeName) *pki.Identity {
	t.Helper()
	f := pki.Files{CA: filepath.Join(a.dir, "ca.crt"), Cert: filepath.Join(a.dir, string(node)+".crt"),
		Key: filepath.Join(a.dir, string(node)+".key")}
	pair, err := a.IssueNodeCert(string(node), []netip.Addr{loopback}, a.now)
	if err == nil {
		err = pair.Write(f.Cert, f.Key)
	}
	if err != nil {
		t.Fatal(err)
	}
	id, err := pki.LoadIdentity(f, string(node), []netip.Addr{loopback}, a.now)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// listen returns a link for node, configured with the addresses of the other nodes.
func listen(t *testing.T, id *pki.Identity, node cluster.NodeName, others map[cluster.NodeName]netip.AddrPort,
	quiet time.Duration) *peer.Link {
	t.Helper()
	nodes := map[cluster.NodeName]netip.AddrPort{node: netip.AddrPortFrom(loopback, 0)}
	for n, at := range others {
		nodes[n] = at
	}
	l, err := peer.Listen(t.Context(), peer.Options{Self: node, Nodes: nodes, Server: id.ServerTLS(), StreamIdleTimeout: quiet,
		Log:              slog.New(slog.DiscardHandler),
		RenewalServerTLS: id.RenewalServerTLS(), RenewalClientTLS: func(n cluster.NodeName) *tls.Config { return id.RenewalClientTLS(string(n)) },
		ClientTLS: func(n cluster.NodeName) *tls.Config { return id.ClientTLS(string(n)) }})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serve runs the link's server until the test ends, and returns its address.
func serve(t *testing.T, l *peer.Link) netip.AddrPort {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- l.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return addrPortOf(l.Addr())
}

func addrPortOf(a net.Addr) netip.AddrPort { return netip.MustParseAddrPort(a.String()) }

// newLinkPair starts the server db2, whose handlers setup registers, and returns the client db1.
func newLinkPair(t *testing.T, quiet time.Duration, setup func(*peer.Link)) (db1 *peer.Link) {
	t.Helper()
	a := newAuthority(t)
	db2 := listen(t, a.identity(t, "db2"), "db2",
		map[cluster.NodeName]netip.AddrPort{"db1": netip.AddrPortFrom(loopback, 1)}, quiet)
	setup(db2)
	db1 = listen(t, a.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": serve(t, db2)}, quiet)
	t.Cleanup(func() { _ = db1.Close() })
	return db1
}

type testRequest struct{ Epoch int }
type testResponse struct{ Caller cluster.NodeName }

func TestCall_IdentifiesCallerAndReturnsResponseOrError(t *testing.T) {
	requestedEpoch := 0
	db1 := newLinkPair(t, 0, func(l *peer.Link) {
		l.Handle("promise", peer.JSONHandler(func(_ context.Context, from cluster.NodeName, q testRequest) (testResponse, error) {
			if requestedEpoch = q.Epoch; q.Epoch < 0 {
				return testResponse{}, errors.New("a newer epoch is known")
			}
			return testResponse{from}, nil
		}))
	})

	var got testResponse
	if err := db1.Call(t.Context(), "db2", "promise", testRequest{7}, &got); err != nil || got.Caller != "db1" || requestedEpoch != 7 {
		t.Errorf("got response %+v for epoch %d, error %v", got, requestedEpoch, err)
	}
	var refused peer.RemoteError
	if err := db1.Call(t.Context(), "db2", "promise", testRequest{-1}, &got); !errors.As(err, &refused) ||
		refused != (peer.RemoteError{Node: "db2", Reason: "a newer epoch is known"}) {
		t.Errorf("refusal: %v", err)
	}
	if err := db1.Call(t.Context(), "db2", "unheard", testRequest{}, &got); err == nil ||
		!strings.Contains(err.Error(), "another version") {
		t.Errorf("unknown request path: got error %v", err)
	}
	if err := db1.Call(t.Context(), "db9", "promise", testRequest{}, &got); err == nil ||
		!strings.Contains(err.Error(), "not a peer node") {
		t.Errorf("unknown node: got error %v", err)
	}
	if err := db1.Call(t.Context(), "db2", "promise", strings.Repeat("x", 2<<20), &got); err == nil {
		t.Error("a request of 2 MB was accepted")
	}
}

func TestServe_RejectsNonMembers(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	calls := 0
	db2 := listen(t, ours.identity(t, "db2"), "db2",
		map[cluster.NodeName]netip.AddrPort{"db1": netip.AddrPortFrom(loopback, 1)}, 0)
	db2.Handle("call", func(context.Context, cluster.NodeName, []byte) (any, error) { calls++; return testResponse{}, nil })
	where := map[cluster.NodeName]netip.AddrPort{"db2": serve(t, db2)}

	for name, id := range map[string]*pki.Identity{
		"a node with a certificate from another CA": theirs.identity(t, "db1"),
		"a node whose name is not configured":       ours.identity(t, "db7"),
	} {
		l := listen(t, id, "db1", where, 0)
		var got testResponse
		if err := l.Call(t.Context(), "db2", "call", testRequest{}, &got); err == nil {
			t.Errorf("%s got a response", name)
		}
		_ = l.Close()
	}
	bare := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // a stranger without a certificate
	if conn, err := bare.DialContext(t.Context(), "tcp", where["db2"].String()); err == nil {
		_, _ = io.WriteString(conn, "POST /v1/call HTTP/1.1\r\nHost: db2\r\nContent-Length: 2\r\n\r\n{}")
		if b, _ := io.ReadAll(conn); len(b) > 0 {
			t.Errorf("a client without a certificate got a response: %s", b)
		}
		_ = conn.Close()
	}
	if calls != 0 {
		t.Errorf("the handler was called %d times", calls)
	}
}

func TestCall_VerifiesServerIdentity(t *testing.T) {
	a := newAuthority(t)
	db3 := listen(t, a.identity(t, "db3"), "db3",
		map[cluster.NodeName]netip.AddrPort{"db1": netip.AddrPortFrom(loopback, 1)}, 0)
	db3.Handle("call", func(context.Context, cluster.NodeName, []byte) (any, error) { return testResponse{}, nil })
	db1 := listen(t, a.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": serve(t, db3)}, 0)
	defer db1.Close()
	var got testResponse
	if err := db1.Call(t.Context(), "db2", "call", testRequest{}, &got); err == nil || !strings.Contains(err.Error(), "db2") {
		t.Errorf("db3 was accepted as db2: %v", err)
	}
}

func TestCall_TimesOutOnFrozenPeer(t *testing.T) {
	// The kernel completes TCP connections, but the test never accepts them.
	frozen, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	a := newAuthority(t)
	db1 := listen(t, a.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": addrPortOf(frozen.Addr())}, 0)
	defer db1.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	var got testResponse
	if err := db1.Call(ctx, "db2", "call", testRequest{}, &got); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the call ended with %v", err)
	}
}

func TestCall_HungHandlerDoesNotBlockCallers(t *testing.T) {
	entered, held := make(chan struct{}, 1), make(chan struct{}, 1)
	db1 := newLinkPair(t, 0, func(l *peer.Link) {
		l.Handle("hang", func(ctx context.Context, _ cluster.NodeName, _ []byte) (any, error) {
			entered <- struct{}{}
			<-ctx.Done() // canceling the call cancels the handler
			held <- struct{}{}
			return nil, ctx.Err()
		})
		l.Handle("call", func(context.Context, cluster.NodeName, []byte) (any, error) { return testResponse{"db9"}, nil })
	})

	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-entered; cancel() }()
	var got testResponse
	if err := db1.Call(ctx, "db2", "hang", testRequest{}, &got); !errors.Is(err, context.Canceled) {
		t.Errorf("the call ended with %v", err)
	}
	<-held
	if err := db1.Call(t.Context(), "db2", "call", testRequest{}, &got); err != nil || got.Caller != "db9" {
		t.Errorf("the next call: %+v, %v", got, err)
	}
}

// blockStream returns a stream handler that writes n blocks of 64 KiB.
func blockStream(n int) peer.StreamHandler {
	return func(_ context.Context, _ cluster.NodeName, _ []byte, w io.Writer) error {
		block := bytes.Repeat([]byte("0123456789abcdef"), 4096)
		for range n {
			if _, err := w.Write(block); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestStream_DeliversAllDataOrReturnsError(t *testing.T) {
	broken := errors.New("the backup ended with status 1")
	db1 := newLinkPair(t, 0, func(l *peer.Link) {
		l.HandleStream("whole", blockStream(512))
		l.HandleStream("empty", blockStream(0))
		l.HandleStream("fails", func(ctx context.Context, from cluster.NodeName, q []byte, w io.Writer) error {
			return errors.Join(blockStream(3)(ctx, from, q, w), broken)
		})
		l.HandleStream("breaks", func(context.Context, cluster.NodeName, []byte, io.Writer) error {
			panic(http.ErrAbortHandler) // net/http drops the connection
		})
		l.HandleStream("echo", func(_ context.Context, _ cluster.NodeName, q []byte, w io.Writer) error {
			_, err := w.Write(q)
			return err
		})
	})

	read := func(path string, q any) ([]byte, error) {
		s, err := db1.Stream(t.Context(), "db2", path, q)
		if err != nil {
			return nil, err
		}
		defer s.Close()
		return io.ReadAll(s)
	}

	if b, err := read("whole", nil); err != nil || len(b) != 512<<16 {
		t.Errorf("complete stream: got %d bytes, error %v", len(b), err)
	}
	if b, err := read("empty", nil); err != nil || len(b) != 0 {
		t.Errorf("an empty stream: %d bytes, %v", len(b), err)
	}
	var refused peer.RemoteError
	if b, err := read("fails", nil); !errors.As(err, &refused) || refused.Reason != broken.Error() || len(b) != 3<<16 {
		t.Errorf("stream with a sender error: got %d bytes, error %v", len(b), err)
	}
	if _, err := read("breaks", nil); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("stream with a broken connection: got error %v", err)
	}
	var got testRequest
	if b, err := read("echo", testRequest{3}); err != nil || json.Unmarshal(b, &got) != nil || got.Epoch != 3 {
		t.Errorf("the handler received the request %s, error %v", b, err)
	}
}

func TestStream_FailsAfterIdleTimeout(t *testing.T) {
	ended := make(chan error, 2)
	db1 := newLinkPair(t, time.Second, func(l *peer.Link) {
		l.HandleStream("silent", func(ctx context.Context, from cluster.NodeName, q []byte, w io.Writer) error {
			err := blockStream(1)(ctx, from, q, w)
			<-ctx.Done()
			ended <- err
			return err
		})
		l.HandleStream("endless", func(ctx context.Context, from cluster.NodeName, q []byte, w io.Writer) error {
			for {
				if err := blockStream(16)(ctx, from, q, w); err != nil {
					ended <- err
					return err
				}
			}
		})
	})

	silent, err := db1.Stream(t.Context(), "db2", "silent", nil)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, silent); err == nil || !strings.Contains(err.Error(), "no data received") || n != 1<<16 {
		t.Errorf("the reader got %d bytes and %v", n, err)
	}
	_ = silent.Close()
	if err := <-ended; err != nil {
		t.Errorf("the idle sender failed: %v", err)
	}

	// If the reader does not read, the writer blocks and then times out.
	lazy, err := db1.Stream(t.Context(), "db2", "endless", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Error("the sender of an unread stream ended without an error")
	}
	_ = lazy.Close()
}
