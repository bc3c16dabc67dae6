package servicecheck

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/serviceprobe"
)

// reports collects what a watcher reports, as text.
type reports chan string

// runUntilCleanup runs a watcher until the test ends.
func runUntilCleanup(t *testing.T, watch func(context.Context, func(string))) reports {
	r := make(reports)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		watch(t.Context(), func(text string) {
			select {
			case r <- text:
			case <-t.Context().Done():
			}
		})
	})
	return r
}

func (r reports) next(t *testing.T) string {
	t.Helper()
	select {
	case got := <-r:
		return got
	case <-time.After(time.Minute):
		t.Fatal("no report arrived")
		return ""
	}
}

// want verifies the next reports.
func (r reports) want(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if got := r.next(t); got != text {
			t.Fatalf("got the report %q, want %q", got, text)
		}
	}
}

// await skips reports until one contains text.
func (r reports) await(t *testing.T, text string) {
	t.Helper()
	for !strings.Contains(r.next(t), text) {
	}
}

func checkOptions(checks func() []config.ServiceCheck, report func(string)) CheckOptions {
	return CheckOptions{Node: "lb1", Log: slog.New(slog.DiscardHandler),
		Config: func() ([]config.ServiceCheck, map[string]config.Secret) { return checks(), nil },
		Report: func(results []cluster.CheckResult) {
			var parts []string
			for _, r := range results {
				parts = append(parts, fmt.Sprintf("%s %s %d", r.Name, r.State, r.Failures))
			}
			report(strings.Join(parts, ", "))
		}}
}

func quickCheck(name string, command ...string) config.ServiceCheck {
	return config.ServiceCheck{Name: name, Command: command, Every: time.Millisecond, Timeout: time.Hour, Fall: 3, Rise: 2}
}

func startChecks(t *testing.T, checks func() []config.ServiceCheck) reports {
	return runUntilCleanup(t, func(ctx context.Context, report func(string)) { RunChecks(ctx, checkOptions(checks, report)) })
}

func TestRunChecks_HangingCheckDoesNotDelayOtherChecks(t *testing.T) {
	down := filepath.Join(t.TempDir(), "down")
	r := startChecks(t, func() []config.ServiceCheck {
		return []config.ServiceCheck{quickCheck("slow", "sleep", "600"), quickCheck("file", "test", "!", "-e", down)}
	})
	r.want(t, "slow pending 0, file pending 0", "slow pending 0, file passing 0")
	if err := os.WriteFile(down, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.want(t, "slow pending 0, file suspect 1", "slow pending 0, file suspect 2", "slow pending 0, file failing 3")
	if err := os.Remove(down); err != nil {
		t.Fatal(err)
	}
	r.await(t, "file failing 0")
	r.want(t, "slow pending 0, file passing 0")
}

func TestRunChecks_UsesReloadedConfig(t *testing.T) {
	var isReloaded atomic.Bool
	r := startChecks(t, func() []config.ServiceCheck {
		if isReloaded.Load() {
			return []config.ServiceCheck{quickCheck("new", "false")}
		}
		return []config.ServiceCheck{quickCheck("old", "true")}
	})
	r.want(t, "old pending 0", "old passing 0")
	isReloaded.Store(true)
	r.want(t, "new pending 0", "new suspect 1")
}

// A process that waits for a failed disk survives SIGKILL.
func TestRunChecks_StuckCheckFailsAndIsNotStartedAgain(t *testing.T) {
	check := quickCheck("disk")
	check.Timeout = time.Millisecond
	var runs atomic.Int32
	recovered := make(chan struct{})
	probe := func(context.Context, config.ServiceCheck) serviceprobe.Result {
		runs.Add(1)
		<-recovered
		return serviceprobe.Result{Outcome: serviceprobe.Passed}
	}
	r := runUntilCleanup(t, func(ctx context.Context, report func(string)) {
		runChecks(ctx, checkOptions(func() []config.ServiceCheck { return []config.ServiceCheck{check} }, report), probe)
	})
	r.want(t, "disk pending 0", "disk suspect 1", "disk suspect 2", "disk failing 3")
	if n := runs.Load(); n != 1 {
		t.Errorf("%d runs were started, want 1", n)
	}
	close(recovered)
	r.await(t, "disk passing 0")
}
