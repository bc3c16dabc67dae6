package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/nlconn"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// emulateKernel writes a program that runs baton on a kernel that refuses features, separated by commas.
func emulateKernel(t *testing.T, program string, lacks nlconn.Feature) {
	t.Helper()
	script := fmt.Sprintf("#!/bin/sh\nexport %s=%s\nexec %s \"$@\"\n", nlconn.MissingFeaturesEnv, lacks, rig.binary)
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
}

func agentLog(t *testing.T, l *lab.Lab, node string) string {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(l.Dir, node, "agent.log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

// TestOldKernel_AdoptedClusterStaysWritable adopts a running cluster on kernels that lack features.
func TestOldKernel_AdoptedClusterStaysWritable(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "baton")
	emulateKernel(t, program, nlconn.MetaTime)
	l := up(t, lab.Options{Flavor: config.MariaDB, Observe: true, Agent: program})

	t.Run("without meta time the agent refuses to start", func(t *testing.T) {
		before := footprint(t, l, "db1")
		if err := l.Agents.SetMode(inTime(t), "db1", cluster.ModeActive); err != nil {
			t.Fatal(err)
		}
		if p, runs := process.Recorded(l.Dir, "db1-agent"); runs {
			if err := p.Wait(inTime(t)); err != nil {
				t.Fatal(err)
			}
		}
		if log := agentLog(t, l, "db1"); !strings.Contains(log, "baton.yaml: gate: the kernel's nftables lacks a feature") {
			t.Errorf("the agent does not name the cause:\n%s", log)
		}
		if after := footprint(t, l, "db1"); after != before {
			t.Errorf("db1 changed from\n%s\nto\n%s", before, after)
		}
	})

	t.Run("without pidfd and set concatenation all works", func(t *testing.T) {
		emulateKernel(t, program, nlconn.Pidfd+","+nlconn.SetConcat)
		if err := takeOver(t, l); err != nil {
			t.Fatal(err)
		}
		moved(t, drill(t, l, "crash", ""))
		moved(t, drill(t, l, "freeze", "")) // fencing has to kill the server
		for _, n := range l.DataNodes() {
			if log := agentLog(t, l, n); strings.Contains(log, "NO GATE") || strings.Contains(log, "watch the server's process") {
				t.Errorf("%s has no gate, or cannot watch its server", n)
			}
		}
	})
}

// TestNoNftables_PrimaryIsStillFenced runs a new cluster with read_only and socket destruction alone.
func TestNoNftables_PrimaryIsStillFenced(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "baton")
	emulateKernel(t, program, nlconn.FilterChain)
	l := up(t, lab.Options{Flavor: config.MariaDB, Agent: program})
	if _, err := waitCondition(inTime(t), l, primaryOf(t, l), cluster.GateMissing, true); err != nil {
		t.Error(err)
	}
	moved(t, drill(t, l, "switchover", ""))
	moved(t, drill(t, l, "partition-nodes", "")) // the old primary's server runs, and clients reach it
}
