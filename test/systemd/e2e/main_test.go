//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/systemd"
)

// Environment variables that configure the tests.
const (
	imageCacheEnv = "BATON_STOCK_IMAGES" // image cache directory; defaults to .cache/stock in the checkout
	logsDirEnv    = "BATON_E2E_LOGS"     // directory for logs after a failure; defaults to a temporary directory
	hostsDirEnv   = "BATON_STOCK_HOSTS"  // directory of manually created hosts, which tests use and do not remove
)

var testEnv struct {
	dir           string // parent directory of all hosts
	hostSetCount  atomic.Int32
	sharedCluster *systemd.Hosts // cluster shared by all tests that leave it intact
}

func TestMain(m *testing.M) {
	var err error
	if testEnv.dir, err = systemd.StartCleanupProcess(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// newHosts creates hosts that are removed when the test ends.
func newHosts(t *testing.T, suite string, names ...string) *systemd.Hosts {
	t.Helper()
	h := bootHosts(t, suite, names...)
	t.Cleanup(func() { removeHosts(t, h) })
	return h
}

// sharedCluster returns hosts with a cluster installed according to the manual, for tests that
// leave the cluster intact. After a test fails, the next test gets new hosts.
func sharedCluster(t *testing.T) *systemd.Hosts {
	t.Helper()
	if testEnv.sharedCluster == nil {
		testEnv.sharedCluster = bootHosts(t, systemd.Bookworm, nodes...)
	}
	h := testEnv.sharedCluster
	t.Cleanup(func() {
		if t.Failed() { // otherwise the cleanup process removes the hosts at exit
			testEnv.sharedCluster = nil
			removeHosts(t, h)
		}
	})

	if _, err := h.Status(testContext(t), nodes[0]); err != nil {
		runInstallGuide(t, h, nil)
		assertClusterServes(t, h)
	}
	return h
}

func bootHosts(t *testing.T, suite string, names ...string) *systemd.Hosts {
	t.Helper()
	if err := systemd.CheckPrerequisites(); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "this machine lacks prerequisites of systemd hosts:\n%s", err)
	}
	if dir := os.Getenv(hostsDirEnv); dir != "" {
		h, err := systemd.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}

	ctx := testContext(t)
	image, err := systemd.EnsureImage(ctx, imageCacheDir(t), suite)
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("s%dn%d", os.Getpid(), testEnv.hostSetCount.Add(1))
	h, err := systemd.Up(ctx, systemd.Options{Name: name, Dir: filepath.Join(testEnv.dir, name), Image: image, Names: names})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// removeHosts removes the hosts. If the test failed, it saves their logs first.
func removeHosts(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	if t.Failed() {
		saveLogs(t, h)
	}
	if os.Getenv(hostsDirEnv) != "" {
		return
	}
	if err := h.Down(context.Background()); err != nil {
		t.Error(err)
	}
}

func imageCacheDir(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv(imageCacheEnv); dir != "" {
		return dir
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(root, ".cache", "stock")
}

// cleanupReserve is the time reserved for cleanup before the test deadline, because a test binary
// exits immediately when it times out.
const cleanupReserve = 30 * time.Second

// testContext returns a context that expires cleanupReserve before the test deadline.
func testContext(t *testing.T) context.Context {
	t.Helper()
	end, ok := t.Deadline()
	if !ok {
		return t.Context()
	}
	ctx, cancel := context.WithDeadline(t.Context(), end.Add(-cleanupReserve))
	t.Cleanup(cancel)
	return ctx
}

// waitContext limits a wait for a condition, so that a failed test leaves time for the others.
func waitContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), 4*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func saveLogs(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), cleanupReserve/2)
	defer cancel()
	dir, err := os.MkdirTemp("", "stock-logs")
	if base := os.Getenv(logsDirEnv); base != "" {
		dir = filepath.Join(base, filepath.FromSlash(t.Name()))
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = h.SaveLogs(ctx, dir)
	}
	t.Logf("LOGS of all hosts: %s (%v)", dir, err)
}

// runOn runs a script on a host and returns its output. It fails the test on an error.
func runOn(t *testing.T, h *systemd.Hosts, host, script string) string {
	t.Helper()
	out, err := h.Run(testContext(t), host, script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
