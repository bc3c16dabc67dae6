//go:build lab

package e2e_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab"
)

// TestLabBench_ComparesServiceFailoverWithKeepalived runs `baton lab bench --service`.
func TestLabBench_ComparesServiceFailoverWithKeepalived(t *testing.T) {
	if err := lab.CheckRequirements(lab.Options{Binary: testEnv.binary, Manager: lab.ManagerKeepalived,
		Service: &lab.ServiceOptions{Program: lab.Nginx}}); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "this machine lacks a prerequisite of the benchmark:\n%s", err)
	}
	dir, err := os.MkdirTemp("", "be2e")
	noError(t, err)
	defer os.RemoveAll(dir)
	cmd := exec.CommandContext(testContext(t), testEnv.binary, "lab", "bench", "--service", lab.Nginx, "--with", "keepalived",
		"--name", fmt.Sprintf("s%d", os.Getpid()), "--dir", filepath.Join(dir, "lab"), "-o", "json",
		"--profile", "balanced", "--fault", "crash,partition-split", "--runs", "1", "--reloads", "2")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) } // on SIGINT the command removes its lab
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	noError(t, err)

	var timings []string
	for line := range bytes.Lines(output) {
		var r lab.ServiceBenchResult
		noError(t, json.Unmarshal(line, &r))
		timings = append(timings, r.Timing)
		hasSplitBrain := r.Overlapping["partition-split"] > 0
		if r.OutageMS["crash"].Median <= 0 || hasSplitBrain != (r.Manager == lab.ManagerKeepalived) || r.Reloads == nil || r.Reloads.Moved {
			t.Errorf("unexpected result: %s", line)
		}
	}
	if want := []string{"balanced", "advert_int 1", "advert_int 0.1"}; !slices.Equal(timings, want) {
		t.Errorf("got results for %q, want %q", timings, want)
	}
}
