package cli

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// runningCommand is a long-running command whose output is read line by line.
type runningCommand struct {
	t     *testing.T
	out   *bufio.Scanner
	stop  func()
	ended chan int
}

func startCommand(t *testing.T, e *Env, args ...string) *runningCommand {
	t.Helper()
	r, w := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	e.Out, e.Err, e.in = w, io.Discard, strings.NewReader("")
	if e.width == nil {
		e.width = func() int { return 100 }
	}
	b := &runningCommand{t: t, out: bufio.NewScanner(r), stop: stop, ended: make(chan int, 1)}
	go func() {
		code := executeCommand(ctx, newRootCommand(e), args, e)
		w.Close()
		b.ended <- code
	}()
	t.Cleanup(func() { stop(); r.Close() })
	return b
}

func (r *runningCommand) nextLine() string {
	r.t.Helper()
	if !r.out.Scan() {
		r.t.Fatalf("the output has ended: %v", r.out.Err())
	}
	return r.out.Text()
}

func TestWatch_PrintsOneLinePerChange(t *testing.T) {
	socket := filepath.Join(testsuite.ShortTempDir(t), "s")
	c := apitest.Start(t, socket, apitest.HealthyCluster())
	w := startCommand(t, &Env{}, "status", "--watch", "--socket", socket)
	got := []string{w.nextLine()} // the event stream is open after the first line
	c.SetSnapshot(apitest.BrokenCluster())
	for range 5 {
		got = append(got, w.nextLine())
	}
	want := []string{
		"2026-03-01T03:10:00Z shop: clients can write to db1 (healthy), epoch 7",
		"2026-03-01T03:10:00Z epoch 8 electing, paused, by db3, lease-expired: db1 has not renewed its lease for 780ms",
		"2026-03-01T03:10:00Z no action: awaiting-promises: the election needs votes from 2 of db2, db3, or from db1 itself",
		"2026-03-01T03:10:00Z db2: replication-broken: error 1236",
		"2026-03-01T03:10:00Z db2: not-realtime",
		"2026-03-01T03:10:00Z request switchover-x refused: request-refused: a failover or switchover is already in progress",
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	w.stop()
	if code := <-w.ended; code != 0 {
		t.Errorf("an interrupted watch exited with %d, want 0", code)
	}
}

func TestWatch_RedrawsTerminal(t *testing.T) {
	socket := filepath.Join(testsuite.ShortTempDir(t), "s")
	c := apitest.Start(t, socket, apitest.HealthyCluster())
	w := startCommand(t, &Env{IsTerminal: true, utf8: true}, "status", "--watch", "--socket", socket)
	until := func(text string) string {
		for {
			if line := w.nextLine(); strings.Contains(line, text) {
				return line
			}
		}
	}

	if line := until("clients can write to db1"); !strings.Contains(line, "\x1b[2J") {
		t.Errorf("the screen is not cleared before it is drawn: %q", line)
	}
	c.SetSnapshot(apitest.BrokenCluster())
	until("electing, no primary")
	if line := until("db1: node-unreachable"); !strings.HasPrefix(line, "\x1b[31m  ") {
		t.Errorf("the problem is not shown in red: %q", line)
	}
	w.stop()
	for w.out.Scan() { // drain a redraw in progress
	}
	if code := <-w.ended; code != 0 {
		t.Errorf("an interrupted watch exited with %d, want 0", code)
	}
}

func TestFailover_AsksForConfirmation(t *testing.T) {
	for name, tt := range map[string]struct {
		answer   string
		args     []string
		code     int
		requests int
		stderr   string
	}{
		"yes":                       {"y\n", nil, 0, 1, "Fail over cluster shop from its primary db1? [y/N] "},
		"no":                        {"n\n", nil, 1, 0, "not confirmed; no request was sent to the cluster"},
		"nothing":                   {"", nil, 1, 0, "not confirmed"},
		"--force mentions the risk": {"y\n", []string{"--force"}, 0, 1, "although acknowledged writes may be lost? [y/N] "},
	} {
		t.Run(name, func(t *testing.T) {
			socket := filepath.Join(testsuite.ShortTempDir(t), "s")
			c := apitest.Start(t, socket, apitest.HealthyCluster())
			var out, stderr bytes.Buffer
			e := &Env{interactive: true, in: strings.NewReader(tt.answer), Out: &out, Err: &stderr, width: func() int { return 0 }}
			code := executeCommand(t.Context(), newRootCommand(e), append([]string{"failover", "--socket", socket}, tt.args...), e)
			if code != tt.code || len(c.SubmittedRequests()) != tt.requests || !strings.Contains(stderr.String(), tt.stderr) {
				t.Errorf("exit code %d, %d requests submitted, stderr %q", code, len(c.SubmittedRequests()), stderr.String())
			}
			if tt.requests == 1 && c.SubmittedRequests()[0].Kind != cluster.RequestFailover {
				t.Errorf("submitted a %s, want a failover", c.SubmittedRequests()[0].Kind)
			}
		})
	}
}

func TestIsUTF8Locale(t *testing.T) {
	for name, tt := range map[string]struct {
		vars map[string]string
		want bool
	}{
		"none":                  {nil, false},
		"utf-8":                 {map[string]string{"LANG": "de_DE.UTF-8"}, true},
		"C":                     {map[string]string{"LANG": "C"}, false},
		"LC_ALL overrides LANG": {map[string]string{"LANG": "de_DE.UTF-8", "LC_ALL": "C"}, false},
		"C.utf8":                {map[string]string{"LC_ALL": "C.utf8"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if got := isUTF8Locale(func(k string) string { return tt.vars[k] }); got != tt.want {
				t.Errorf("got %v", got)
			}
		})
	}
}
