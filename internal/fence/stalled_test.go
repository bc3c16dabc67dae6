package fence

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

func TestResetStalledConns_ResetsOnlyStalledConnsToPeer(t *testing.T) {
	l := newLab(t)
	srv := startEchoServer(l.host)
	stuck, idle := l.peer.dial(own4, dbPort), l.peer.dial(own4, dbPort)
	otherPort, otherHost := l.peer.dial(own4, adminPort), l.client.dial(vip4, dbPort)
	_, err := io.WriteString(stuck, "hold\n")
	must(t, err)
	held := <-srv.accepted
	reset := func(idleLimit time.Duration) (n int) {
		l.host.mustRun(func() (err error) {
			n, err = ResetStalledConns(t.Context(), peer4, []uint16{dbPort}, idleLimit)
			return err
		})
		return n
	}
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	resetUntilFound := func(idleLimit time.Duration) (n int) {
		for n == 0 && t.Context().Err() == nil {
			<-ticker.C
			n = reset(idleLimit)
		}
		return n
	}

	if n := reset(0); n != 0 {
		t.Fatalf("%d connections were reset although nothing was lost", n)
	}
	l.peer.runCommand("ip", "link", "set", "eth0", "down")
	_, err = io.WriteString(held, "lost\n")
	must(t, err)
	if n := resetUntilFound(0); n != 1 {
		t.Fatalf("%d connections were reset, want only the retransmitting one", n)
	}
	must(t, held.SetReadDeadline(time.Now().Add(testTimeout)))
	if _, err := held.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read from the reset connection: %v", err)
	}
	l.peer.runCommand("ip", "link", "set", "eth0", "up")
	must(t, echo(idle))
	if n := resetUntilFound(time.Millisecond); n != 1 {
		t.Errorf("%d connections were reset, want only the one that was idle for a millisecond", n)
	}
	wantReset(t, idle)
	must(t, echo(otherPort))
	must(t, echo(otherHost))
}
