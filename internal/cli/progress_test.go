package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// runLongCommand runs body as `baton rejoin` in virtual time. width is the terminal width; 0 means
// no terminal.
func runLongCommand(t *testing.T, width int, format string, body func(*Env)) (stdout, stderr string) {
	t.Helper()
	var out, errOut strings.Builder
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		e := &Env{Out: &out, Err: &errOut, barWidth: func() int { return width }}
		root := &cobra.Command{Use: "baton"}
		root.AddCommand(&cobra.Command{Use: "rejoin", Annotations: newRejoinCommand(e).Annotations,
			RunE: func(*cobra.Command, []string) error { body(e); return nil }})
		e.PrepareRootCommand(root)
		if code := executeCommand(t.Context(), root, []string{"rejoin", "-o", format}, e); code != 0 {
			t.Errorf("exit code %d", code)
		}
	})
	return out.String(), errOut.String()
}

// copyFor20Seconds copies 10 MiB a second.
func copyFor20Seconds(e *Env) {
	for i := range int64(20) {
		e.progress.setStep(progressStep{text: "copying db2 to db3", done: i * 10 << 20, total: 200 << 20})
		time.Sleep(time.Second + time.Millisecond)
	}
	fmt.Fprintln(e.Out, "done")
}

func TestProgressDisplay_DrawsBarOnTerminal(t *testing.T) {
	stdout, stderr := runLongCommand(t, 100, "table", copyFor20Seconds)
	want := "copying db2 to db3 [##########----------] 50% of 200.0 MiB, 10.0 MiB/s, 11s left"
	if stdout != "done\n" || !strings.Contains(stderr, want) || !strings.HasSuffix(stderr, eraseLine) || strings.Contains(stderr, "\n") {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}

func TestProgressDisplay_FitsNarrowTerminal(t *testing.T) {
	_, stderr := runLongCommand(t, 50, "table", copyFor20Seconds)
	for line := range strings.SplitSeq(strings.NewReplacer(wrapOff, "", wrapOn, "").Replace(stderr), eraseLine) {
		if len(line) >= 50 {
			t.Fatalf("%q is too long", line)
		}
	}
}

func TestProgressDisplay_PlainLinesWithoutTerminal(t *testing.T) {
	_, stderr := runLongCommand(t, 0, "table", func(*Env) { time.Sleep(11 * time.Second) })
	if want := "waiting for the rejoin (5s)\nwaiting for the rejoin (10s)\n"; stderr != want {
		t.Errorf("stderr is %q, want %q", stderr, want)
	}
}

func TestProgressDisplay_IsHiddenForJSONOutputAndFastCommandsAndAtPrompts(t *testing.T) {
	for name, tt := range map[string]struct {
		format string
		body   func(*Env)
	}{
		"with JSON":         {"json", copyFor20Seconds},
		"in a fast command": {"table", func(*Env) { time.Sleep(progressBarDelay / 2) }},
		"at a prompt":       {"table", func(e *Env) { fmt.Fprint(e.Out, "Begin? "); time.Sleep(time.Minute) }},
	} {
		if _, stderr := runLongCommand(t, 80, tt.format, tt.body); stderr != "" {
			t.Errorf("%s: stderr is %q", name, stderr)
		}
	}
}

func TestSwitchoverProgress_ShowsWaitCondition(t *testing.T) {
	st := api.Status{Phase: cluster.PhasePromoting, Waiting: []api.WaitCondition{{For: "awaiting-catch-up", Node: "db2", Detail: "7 left"}}}
	if got, want := progressOfPrimaryChange(st).text, "promoting: db2, awaiting-catch-up: 7 left"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProgressOfPrimaryChange_KeepsCountOfConnectionsIn80Columns(t *testing.T) {
	const detail = "db1 is still draining: closing idle connections: 2800 of 3000"
	st := api.Status{Phase: cluster.PhaseHandoff, Waiting: []api.WaitCondition{{For: cluster.AwaitingDrain, Node: "db1", Detail: detail}}}
	p := progressDisplay{currentStep: progressOfPrimaryChange(st), startedAt: time.Now()}
	if line := p.formatLine(80); !strings.Contains(line, detail) {
		t.Errorf("got %q", line)
	}
}
