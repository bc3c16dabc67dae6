package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRestartExecutableCheck_RejectsIncompatibleBinary covers the check that runs before the agent
// exits, so that an incompatible executable changes nothing.
func TestRestartExecutableCheck_RejectsIncompatibleBinary(t *testing.T) {
	for name, tt := range map[string]struct{ version, show, want string }{
		"the same store":    {`{"version": "v2", "store": "` + store.EtcdVersion() + `"}`, "exit 0", ""},
		"the first release": {`{"version": "v1"}`, "exit 0", ""},
		"a version was skipped": {`{"version": "v9", "store": "3.99.0"}`, "exit 0",
			"is version v9: the embedded store has version 3.99.0 and can upgrade only from 3.98 or later"},
		"an unknown configuration key": {`{}`, "echo 'baton.yaml:3: unknown key' >&2; exit 2",
			"config show: baton.yaml:3: unknown key"},
	} {
		t.Run(name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "baton")
			script := "#!/bin/sh\ncase $1 in config) " + tt.show + ";; esac\ncat <<'END'\n" + tt.version + "\nEND\n"
			if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
				t.Fatal(err)
			}
			got := ""
			if err := (restartExecutable{program, "baton.yaml"}).Check(t.Context()); err != nil {
				got = err.Error()
			}
			if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

func TestRestartExecutableCheck_DoesNotPassOnRealTimePriority(t *testing.T) {
	testsuite.RequireRoot(t)
	runtime.LockOSThread() // never unlocked, so the thread exits with the test
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "needs permission to use real-time priority: %v", err)
	}
	const policyField = "41" // in proc_pid_stat(5)
	got, err := restartExecutable{program: "cut"}.runCommand(t.Context(), "-d", " ", "-f", policyField, "/proc/self/stat")
	if err != nil || string(got) != "0\n" {
		t.Errorf("the program has scheduling policy %q (%v), want 0", got, err)
	}
}
