package fence

import "testing"

func TestIsListening_DetectsListeningTCPPort(t *testing.T) {
	l := newLab(t)
	listens := func(port uint16) (yes bool) {
		t.Helper()
		l.host.mustRun(func() (err error) { yes, err = IsListening(t.Context(), []uint16{port}); return err })
		return yes
	}

	if listens(dbPort) {
		t.Error("IsListening is true before the server has started")
	}
	startEchoServer(l.host)
	l.client.dial(vip4, dbPort)
	for port, want := range map[uint16]bool{dbPort: true, adminPort: true, dbPort + 1000: false} {
		if got := listens(port); got != want {
			t.Errorf("port %d: %t, want %t", port, got, want)
		}
	}
}
