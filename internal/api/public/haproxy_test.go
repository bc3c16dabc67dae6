package public_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/endpoint/proxy/haproxy/haproxytest"
)

// fakeHost serves an agent's health checks on one port, and a fake database that returns its name
// on another.
type fakeHost struct {
	checkPort, serverPort int
	handler               atomic.Pointer[http.Handler]
}

func (h *fakeHost) setNode(n *fakeNode) {
	handler := n.handler()
	h.handler.Store(&handler)
}

func newFakeHost(t *testing.T, name string, n *fakeNode) *fakeHost {
	t.Helper()
	h := &fakeHost{}
	h.setNode(n)
	checks, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- public.Serve(ctx, checks, nil, true, http.HandlerFunc(
			func(w http.ResponseWriter, r *http.Request) { (*h.handler.Load()).ServeHTTP(w, r) }), slog.New(slog.DiscardHandler))
	}()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			c, err := server.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, name)
			_ = c.Close()
		}
	}()

	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		_ = server.Close()
		<-served
	})

	h.checkPort, h.serverPort = checks.Addr().(*net.TCPAddr).Port, server.Addr().(*net.TCPAddr).Port
	return h
}

// TestHAProxy_RoutesByHealthChecks runs HAProxy with the health checks from
// docs/endpoints/proxies.md.
func TestHAProxy_RoutesByHealthChecks(t *testing.T) {
	db1, db2 := newFakeHost(t, "db1", primaryNode()), newFakeHost(t, "db2", replicaNode())
	section := func(name, check string) string {
		text := fmt.Sprintf("listen %s\n    bind unix@DIR/%s\n    option httpchk %s\n    default-server check inter 20ms fall 2 rise 1 on-marked-down shutdown-sessions\n", name, name, check)
		for i, h := range []*fakeHost{db1, db2} {
			text += fmt.Sprintf("    server db%d 127.0.0.1:%d port %d\n", i+1, h.serverPort, h.checkPort)
		}
		return text
	}
	h := haproxytest.Start(t, "admin", section("write", "OPTIONS /primary")+section("read", "OPTIONS /replica?lag=3s")+
		section("get", "GET /primary"))
	routedTo := func(name string) string {
		c, err := net.Dial("unix", h.Dir+"/"+name)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		who, _ := io.ReadAll(c) // without a backend, the connection closes at once
		return string(who)
	}
	await := func(name, want string) {
		t.Helper()
		again := time.NewTicker(5 * time.Millisecond)
		defer again.Stop()
		steady := 0
		for limit := time.After(time.Minute); steady < 4; { // repeat, because round robin would reveal a second backend
			got := routedTo(name)
			if got == want {
				steady++
			} else {
				steady = 0
			}
			select {
			case <-again.C:
			case <-limit:
				t.Fatalf("%s routes to %q, want %q:\n%s", name, got, want, h.Command(t, "show servers state"))
			}
		}
	}
	await("write", "db1")
	await("get", "db1")
	await("read", "db2")

	expired := primaryNode()
	expired.now = expired.serving.Until // the lease expires and nothing else changes
	db1.setNode(expired)
	await("write", "")
	await("get", "")
	db2.setNode(primaryNode())
	await("write", "db2")
	await("read", "")
	db1.setNode(replicaNode())
	await("read", "db1")
	late := replicaNode()
	late.now = late.observation.AppliedAt.Add(3*time.Second + 1)
	db1.setNode(late)
	await("read", "")
	if state := h.Command(t, "show servers state read"); !strings.Contains(state, " db1 ") {
		t.Error(state)
	}
}
