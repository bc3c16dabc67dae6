package fence

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// helperVar makes the test binary act as an agent that a test can kill. Its value selects what the
// helper does instead of running tests.
const helperVar = "BATON_FENCE_HELPER"

func TestMain(m *testing.M) {
	if what := os.Getenv(helperVar); what != "" {
		if err := runHelper(what); err != nil {
			fmt.Fprintln(os.Stderr, "helper:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// runHelper performs the action that a test requested. It runs until it is killed or its standard
// input closes.
func runHelper(what string) error {
	ctx := context.Background()
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	if what == "unprivileged" {
		if err := syscall.Setuid(65534); err != nil {
			return err
		}
		_, err := Open(ctx, testConfig(), log)
		fmt.Println(errors.Is(err, ErrUnavailable), err)
		return nil
	}

	g, err := Open(ctx, testConfig(), log)
	if err != nil {
		return err
	}
	lease, err := time.ParseDuration(what)
	if err != nil {
		return err
	}
	go func() { // exit when the test process is gone
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	renew := time.NewTicker(min(lease/4, 50*time.Millisecond))
	for {
		end := clock.Now().Add(lease)
		fmt.Println(int64(end)) // print before renewing, so that the test knows every lease end
		if err := g.OpenUntil(ctx, end); err != nil && !errors.Is(err, ErrLeaseExpired) {
			return err
		}
		<-renew.C
	}
}

// helperAgent is a helper process that renews a lease in the host's namespace.
type helperAgent struct {
	cmd       *exec.Cmd
	leaseEnds chan cluster.Instant // the end of each lease that it requested
	lastEnd   cluster.Instant      // the last value read from leaseEnds
}

func startHelper(s *namespace, what string) (*exec.Cmd, io.Reader) {
	s.t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), helperVar+"="+what)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	must(s.t, err)
	out, err := cmd.StdoutPipe()
	must(s.t, err)
	s.mustRun(cmd.Start)
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	return cmd, out
}

func startAgent(s *namespace, lease time.Duration) *helperAgent {
	s.t.Helper()
	cmd, out := startHelper(s, lease.String())
	a := &helperAgent{cmd: cmd, leaseEnds: make(chan cluster.Instant, 1024)}
	go func() {
		defer close(a.leaseEnds)
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			n, err := strconv.ParseInt(strings.TrimSpace(lines.Text()), 10, 64)
			if err != nil {
				return
			}
			a.leaseEnds <- cluster.Instant(n)
		}
	}()

	// The second line shows that the first lease is active.
	for range 2 {
		end, ok := <-a.leaseEnds
		if !ok {
			s.t.Fatal("the helper process exited immediately")
		}
		a.lastEnd = end
	}
	return a
}

// kill sends SIGKILL to the agent and returns the end of the last lease that it may have requested.
func (a *helperAgent) kill(t *testing.T) cluster.Instant {
	t.Helper()
	must(t, a.cmd.Process.Kill())
	for end := range a.leaseEnds { // drain the output until the process has exited
		a.lastEnd = end
	}
	_ = a.cmd.Wait()
	return a.lastEnd
}
