package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// newTestNetwork creates a network with two database hosts, two client hosts and a router.
func newTestNetwork(t *testing.T) Network {
	t.Helper()
	testsuite.RequireRoot(t)
	n := Network{Prefix: fmt.Sprintf("baton-nettest%d-", os.Getpid())}
	t.Cleanup(func() {
		if err := n.Remove(context.Background()); err != nil {
			t.Error(err)
		}
	})

	if err := n.Build(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, h := range []Host{{Name: "db1", Number: 11}, {Name: "db2", Number: 12}, {Name: "cl", Number: 100},
		{Name: "rt", Number: 1, IsRouter: true}, {Name: "rc", Number: 100, Network: 1}} {
		if err := n.AddHost(t.Context(), h); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

// serveHostName starts a server on port 3306 of a host, which responds to every connection with the
// host's name.
func serveHostName(t *testing.T, n Network, host string) {
	t.Helper()
	script := `exec perl -MIO::Socket::IP -e '$|=1; $s=IO::Socket::IP->new(LocalHost=>"::",LocalPort=>3306,Listen=>50,V6Only=>0,ReuseAddr=>1) or die; print "ready\n"; while($c=$s->accept){print $c "$ARGV[0]\n"; close $c}' ` + host
	cmd := exec.CommandContext(t.Context(), "ip", "netns", "exec", n.Namespace(host), "sh", "-c", script)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) //nolint:errcheck // killed by its context
	if _, err := io.ReadFull(out, make([]byte, len("ready\n"))); err != nil {
		t.Fatalf("server on %s: %v", host, err)
	}
}

// Timeouts for a response that is expected and for one that must not arrive. A busy machine may
// respond slowly, but a dropped packet never arrives, so the second timeout can be short.
const (
	responseTimeout   = 20 * time.Second
	noResponseTimeout = 300 * time.Millisecond
)

// fetchHostName connects from a host to an address and returns the response. A dropped packet
// causes a timeout.
func fetchHostName(t *testing.T, n Network, from, address string, timeout time.Duration) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, err := n.DialContext(ctx, from, "tcp", net.JoinHostPort(address, "3306"))
	if err != nil {
		return "", err
	}
	defer c.Close()
	b, err := io.ReadAll(c)
	return string(b), err
}

// fetchWithRetry calls fetchHostName and retries on EHOSTUNREACH. After packets were dropped, a
// pending neighbor resolution can fail with "no route to host" although the network has recovered.
// The next connection starts a new resolution.
func fetchWithRetry(t *testing.T, n Network, from, address string) (answer string, err error) {
	t.Helper()
	for limit := time.Now().Add(responseTimeout); time.Now().Before(limit); {
		answer, err = fetchHostName(t, n, from, address, time.Until(limit))
		if !errors.Is(err, unix.EHOSTUNREACH) {
			break
		}
	}
	return answer, err
}

func TestNetwork_AllHostsReachServer(t *testing.T) {
	n := newTestNetwork(t)
	serveHostName(t, n, "db1")
	for _, from := range []string{"db2", "cl", "rc"} {
		for _, address := range []string{"10.77.0.11", "fd77::b"} {
			if got, err := fetchWithRetry(t, n, from, address); err != nil || got != "db1\n" {
				t.Errorf("request from %s to %s returned %q, %v", from, address, got, err)
			}
		}
	}
}

func TestDropRules_DropOnlyMatchingPackets(t *testing.T) {
	n := newTestNetwork(t)
	serveHostName(t, n, "db1")
	serveHostName(t, n, "db2")
	const db1, db2 = "10.77.0.11", "10.77.0.12"
	checkConnected := func(t *testing.T) {
		t.Helper()
		for _, from := range []string{"cl", "db2"} {
			if _, err := fetchWithRetry(t, n, from, db1); err != nil {
				t.Errorf("no packets are dropped, but the request from %s failed: %v", from, err)
			}
		}
	}

	checkConnected(t)
	for name, tt := range map[string]struct {
		cut            DropRules
		clToDb1, db2To bool // whether cl, and db2, still reach db1
	}{
		"drop packets from db1":  {DropFrom("db1"), false, false},
		"drop packets to db1":    {DropTo("db1"), false, false},
		"partition db1 from db2": {DropBetween([]string{"db1"}, []string{"db2"}), true, false},
		"drop the database port": {DropTCPPort(3306), false, false},
		"drop another port":      {DropTCPPort(7480), true, true},
		"combine two partitions": {DropBetween([]string{"db1"}, []string{"db2"}).And(DropBetween([]string{"db1"}, []string{"cl"})),
			false, false},
	} {
		t.Run(name, func(t *testing.T) {
			if err := n.StartDropping(t.Context(), "x", tt.cut); err != nil {
				t.Fatal(err)
			}
			for from, want := range map[string]bool{"cl": tt.clToDb1, "db2": tt.db2To} {
				if want {
					if _, err := fetchWithRetry(t, n, from, db1); err != nil {
						t.Errorf("%s does not reach db1: %v", from, err)
					}
					continue
				}
				_, err := fetchHostName(t, n, from, db1, noResponseTimeout)
				var timeout net.Error
				switch {
				case err == nil:
					t.Errorf("%s reaches db1", from)
				case !errors.As(err, &timeout) || !timeout.Timeout():
					t.Errorf("got %v, want a timeout from a silent drop", err)
				}
			}

			if err := n.StopDropping(t.Context(), "x"); err != nil {
				t.Fatal(err)
			}
			checkConnected(t)
		})
	}

	if _, err := fetchWithRetry(t, n, "cl", db2); err != nil {
		t.Errorf("the unaffected host db2 is unreachable: %v", err)
	}
	if err := n.StopDropping(t.Context(), "x"); err != nil {
		t.Errorf("the second StopDropping failed: %v", err)
	}
}

func TestSetPort_DisconnectsAndReconnectsHostAtNetworkSwitch(t *testing.T) {
	n := newTestNetwork(t)
	serveHostName(t, n, "db1")
	if err := n.SetPort(t.Context(), "db1", false); err != nil {
		t.Fatal(err)
	}
	if _, err := fetchHostName(t, n, "cl", "10.77.0.11", noResponseTimeout); err == nil {
		t.Error("reached a host whose port is off")
	}
	if err := n.SetPort(t.Context(), "db1", true); err != nil {
		t.Fatal(err)
	}
	if _, err := fetchWithRetry(t, n, "cl", "10.77.0.11"); err != nil {
		t.Errorf("request failed after the port came back up: %v", err)
	}
}

func TestRemove_DeletesOnlyNamespacesOfThisLab(t *testing.T) {
	n := newTestNetwork(t)
	other := Network{Prefix: fmt.Sprintf("baton-nettest%dx-", os.Getpid())}
	if err := other.Build(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer other.Remove(context.Background()) //nolint:errcheck // checked below
	for range 2 {                            // the second call must also succeed
		if err := n.Remove(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if left, err := n.Namespaces(t.Context()); err != nil || len(left) != 0 {
		t.Errorf("namespaces remain after Remove: %v, %v", left, err)
	}
	if left, err := other.Namespaces(t.Context()); err != nil || len(left) != 1 {
		t.Errorf("the other lab has namespaces %v (error %v), want exactly one", left, err)
	}
}
