package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/test/systemd"
)

// The environment that the Makefile sets.
const (
	cacheVar = "BATON_STOCK_IMAGES" // directory of the images; otherwise .cache/stock of the checkout
	logsVar  = "BATON_E2E_LOGS"     // where logs go after a failure; otherwise a temporary directory
	hostsVar = "BATON_STOCK_HOSTS"  // directory of hosts that were made by hand, which are used and stay
)

var rig struct {
	dir    string // of all hosts
	made   atomic.Int32
	shared *systemd.Hosts // with a cluster, for all tests that leave it whole
}

func TestMain(m *testing.M) {
	var err error
	if rig.dir, err = systemd.StartCleanupProcess(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// hosts makes hosts for one test.
func hosts(t *testing.T, suite string, names ...string) *systemd.Hosts {
	t.Helper()
	h := boot(t, suite, names...)
	t.Cleanup(func() { remove(t, h) })
	return h
}

// shared returns hosts with a cluster, made as the manual says, for tests that leave it
// whole. After one that fails, the next one gets others.
func shared(t *testing.T) *systemd.Hosts {
	t.Helper()
	if rig.shared == nil {
		rig.shared = boot(t, systemd.Bookworm, nodes...)
	}
	h := rig.shared
	t.Cleanup(func() {
		if t.Failed() { // otherwise whoever guards the hosts takes them away in the end
			rig.shared = nil
			remove(t, h)
		}
	})

	if _, err := h.Status(inTime(t), nodes[0]); err != nil {
		follow(t, h, nil)
		serves(t, h)
	}
	return h
}

func boot(t *testing.T, suite string, names ...string) *systemd.Hosts {
	t.Helper()
	if err := systemd.CheckPrerequisites(); err != nil {
		t.Skipf("STOCK HOSTS WERE NOT TESTED, this machine lacks something:\n%s", err)
	}
	if dir := os.Getenv(hostsVar); dir != "" {
		h, err := systemd.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}

	ctx := inTime(t)
	image, err := systemd.EnsureImage(ctx, images(t), suite)
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("s%dn%d", os.Getpid(), rig.made.Add(1))
	h, err := systemd.Up(ctx, systemd.Options{Name: name, Dir: filepath.Join(rig.dir, name), Image: image, Names: names})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// remove takes hosts away. After a failure their logs stay.
func remove(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	if t.Failed() {
		saveLogs(t, h)
	}
	if os.Getenv(hostsVar) != "" {
		return
	}
	if err := h.Down(context.Background()); err != nil {
		t.Error(err)
	}
}

func images(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv(cacheVar); dir != "" {
		return dir
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(root, ".cache", "stock")
}

// cleanUp is kept free at the end: a test binary that runs out of time ends at once.
const cleanUp = 30 * time.Second

// inTime is the test's context, ending early enough to clean up.
func inTime(t *testing.T) context.Context {
	t.Helper()
	end, ok := t.Deadline()
	if !ok {
		return t.Context()
	}
	ctx, cancel := context.WithDeadline(t.Context(), end.Add(-cleanUp))
	t.Cleanup(cancel)
	return ctx
}

func saveLogs(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), cleanUp/2)
	defer cancel()
	dir, err := os.MkdirTemp("", "stock-logs")
	if base := os.Getenv(logsVar); base != "" {
		dir = filepath.Join(base, filepath.FromSlash(t.Name()))
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = h.SaveLogs(ctx, dir)
	}
	t.Logf("LOGS of all hosts: %s (%v)", dir, err)
}

// on runs a script on a host, and returns what it printed.
func on(t *testing.T, h *systemd.Hosts, host, script string) string {
	t.Helper()
	out, err := h.Run(inTime(t), host, script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
