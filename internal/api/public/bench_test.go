package public_test

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/public"
)

// BenchmarkPrimary measures the cost of one health check: the handler alone, and the whole server
// with a persistent connection and with a new connection per check.
func BenchmarkPrimary(b *testing.B) {
	b.Run("answer", func(b *testing.B) {
		h, r := primaryNode().handler(), httptest.NewRequest("GET", "/primary", nil)
		w := &discardWriter{head: http.Header{}}
		b.ReportAllocs()
		for b.Loop() {
			h.ServeHTTP(w, r)
		}
	})

	b.Run("no", func(b *testing.B) {
		h, r := replicaNode().handler(), httptest.NewRequest("GET", "/primary", nil)
		w := &discardWriter{head: http.Header{}}
		b.ReportAllocs()
		for b.Loop() {
			h.ServeHTTP(w, r)
		}
	})

	b.Run("persistent connection", func(b *testing.B) {
		at := startServer(b, primaryNode())
		c := dial(b, at)
		defer c.Close()
		in := bufio.NewReader(c)
		b.ReportAllocs()
		for b.Loop() {
			sendCheck(b, c, in, "GET /primary HTTP/1.1\r\nHost: db1\r\n\r\n")
		}
	})

	b.Run("new connection per check", func(b *testing.B) {
		at := startServer(b, primaryNode())
		b.ReportAllocs()
		for b.Loop() {
			c := dial(b, at)
			sendCheck(b, c, bufio.NewReader(c), "OPTIONS /primary HTTP/1.0\r\n\r\n")
			_ = c.Close()
		}
	})
}

func BenchmarkMetrics(b *testing.B) {
	n, shop := primaryNode(), apitest.HealthyCluster()
	n.snapshot = &shop
	h, r := n.handler(), httptest.NewRequest("GET", "/metrics", nil)
	w := &discardWriter{head: http.Header{}}
	b.ReportAllocs()
	for b.Loop() {
		h.ServeHTTP(w, r)
	}
}

// discardWriter is an http.ResponseWriter that discards the response.
type discardWriter struct{ head http.Header }

func (v *discardWriter) Header() http.Header         { return v.head }
func (v *discardWriter) Write(b []byte) (int, error) { return len(b), nil }
func (v *discardWriter) WriteHeader(int)             {}

func startServer(b *testing.B, n *fakeNode) (at string) {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- public.Serve(ctx, l, nil, true, n.handler(), slog.New(slog.DiscardHandler)) }()
	b.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			b.Error(err)
		}
	})
	return l.Addr().String()
}

func dial(b *testing.B, at string) net.Conn {
	b.Helper()
	c, err := net.Dial("tcp", at)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func sendCheck(b *testing.B, c io.Writer, in *bufio.Reader, request string) {
	b.Helper()
	if _, err := io.WriteString(c, request); err != nil {
		b.Fatal(err)
	}
	r, err := http.ReadResponse(in, nil)
	if err != nil || r.StatusCode != 200 {
		b.Fatalf("got response %v, %v", r, err)
	}
	_, _ = io.Copy(io.Discard, r.Body)
}
