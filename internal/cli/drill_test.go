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

// testDrill runs the real drill code, which can only affect the fake cluster here.
func testDrill(ctx context.Context, o DrillOptions) (DrillReport, error) {
	r, err := drill.Run(ctx, drill.Options(o))
	if r == nil {
		return nil, err
	}
	return r, err
}

// startFakeApplication sets up test fixtures for a script. $HEALTHY and $UNHEALTHY are a passing
// and a failing health check URL, $DENYING is a database server that denies every login, and $CLOSED
// is an address without a listener.
func startFakeApplication(ts *testscript.TestScript, _ bool, _ []string) {
	for name, status := range map[string]int{"HEALTHY": http.StatusOK, "UNHEALTHY": http.StatusInternalServerError} {
		page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		ts.Defer(page.Close)
		ts.Setenv(name, page.URL)
	}

	denying, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Defer(func() { _ = denying.Close() })
	go denyAllLogins(denying)
	ts.Setenv("DENYING", denying.Addr().String())

	// A bound socket that does not listen reserves the port.
	unusedSocket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	ts.Check(err)
	ts.Defer(func() { _ = syscall.Close(unusedSocket) })
	ts.Check(syscall.Bind(unusedSocket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := syscall.Getsockname(unusedSocket)
	ts.Check(err)
	ts.Setenv("CLOSED", fmt.Sprintf("127.0.0.1:%d", at.(*syscall.SockaddrInet4).Port))
}

// denyAllLogins sends a MySQL handshake on each connection and then denies the login.
func denyAllLogins(l net.Listener) {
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
