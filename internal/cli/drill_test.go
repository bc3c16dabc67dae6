package cli

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/baton-db/baton/internal/ops/drill"
)

// testDrill is the real one: what it may break here is only a canned cluster.
func testDrill(ctx context.Context, o DrillOptions) (DrillReport, error) {
	r, err := drill.Run(ctx, drill.Options(o))
	if r == nil {
		return nil, err
	}
	return r, err
}

// application gives a script what an application may have: $WELL and $SICK are its health
// page, $STRICT is a server that knows nobody, $NOBODY an address where nobody listens.
func application(ts *testscript.TestScript, _ bool, _ []string) {
	for name, status := range map[string]int{"WELL": http.StatusOK, "SICK": http.StatusInternalServerError} {
		page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		ts.Defer(page.Close)
		ts.Setenv(name, page.URL)
	}

	strict, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Defer(func() { _ = strict.Close() })
	go refuseAll(strict)
	ts.Setenv("STRICT", strict.Addr().String())

	// A socket that is bound and does not listen keeps others from its port.
	nobody, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	ts.Check(err)
	ts.Defer(func() { _ = syscall.Close(nobody) })
	ts.Check(syscall.Bind(nobody, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := syscall.Getsockname(nobody)
	ts.Check(err)
	ts.Setenv("NOBODY", fmt.Sprintf("127.0.0.1:%d", at.(*syscall.SockaddrInet4).Port))
}

// refuseAll greets as a server of MySQL does, and lets nobody in.
func refuseAll(l net.Listener) {
	packet := func(number byte, text string) []byte {
		return append([]byte{byte(len(text)), 0, 0, number}, text...)
	}
	const (
		greeting = "\x0a8.0.0\x00\x01\x00\x00\x0012345678\x00\x00\x82\x21\x02\x00\x08\x00\x15" +
			"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00123456789012\x00mysql_native_password\x00"
		denied = "\xff\x15\x04#28000Access denied for user"
	)
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		if _, err := c.Write(packet(0, greeting)); err == nil {
			_, _ = bufio.NewReader(c).ReadByte()
			_, _ = c.Write(packet(2, denied))
		}
		_ = c.Close()
	}
}
