package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestProbeDialer_OpensOnlyOneConnectionToFrozenServer(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	var d greetingDialer
	defer d.closeWaitingConn()
	for waited := 0; waited < 3; {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := d.dial(ctx, "tcp", listener.Addr().String())
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("dial without a greeting: %v", err)
		}
		if d.connAwaitingGreeting != nil {
			waited++
		}
	}

	// The server resumes and greets the oldest connection that is still open.
	first, err := listener.Accept()
	for err == nil && first.RemoteAddr().String() != d.connAwaitingGreeting.LocalAddr().String() {
		t.Errorf("the connection from %s was abandoned", first.RemoteAddr())
		first.Close()
		first, err = listener.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(first, "hello"); err != nil {
		t.Fatal(err)
	}
	first.Close()
	conn, err := d.dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, err := io.ReadAll(conn); string(got) != "hello" {
		t.Errorf("read %q, %v", got, err)
	}
}
