package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/nlconn"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// emulateKernel writes a wrapper script that runs baton as if the kernel lacked the given features.
// lacks is a comma-separated list.
func emulateKernel(t *testing.T, program string, lacks nlconn.Feature) {
	t.Helper()
	script := fmt.Sprintf("#!/bin/sh\nexport %s=%s\nexec %s \"$@\"\n", nlconn.MissingFeaturesEnv, lacks, testEnv.binary)
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
}

func readAgentLog(t *testing.T, l *lab.Lab, node string) string {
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
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, Observe: true, AgentBinary: program})

	t.Run("the agent refuses to start without nftables meta time", func(t *testing.T) {
		before := mustSnapshotNodeState(t, l, "db1")
		if err := l.Agents.SetMode(testContext(t), "db1", cluster.ModeActive); err != nil {
			t.Fatal(err)
		}
		if p, runs := process.Lookup(l.Dir, "db1-agent"); runs {
			if err := p.Wait(testContext(t)); err != nil {
				t.Fatal(err)
			}
		}
		if log := readAgentLog(t, l, "db1"); !strings.Contains(log, "baton.yaml: gate: the kernel's nftables lacks a feature") {
			t.Errorf("the agent's log does not name the missing kernel feature:\n%s", log)
		}
		if after := mustSnapshotNodeState(t, l, "db1"); after != before {
			t.Errorf("db1 changed from\n%s\nto\n%s", before, after)
		}
	})

	t.Run("failover works without pidfd and set concatenation", func(t *testing.T) {
		emulateKernel(t, program, nlconn.Pidfd+","+nlconn.SetConcat)
		if err := activateAllAgents(t, l); err != nil {
			t.Fatal(err)
		}
		assertPrimaryChanged(t, runFaultUnderLoad(t, l, "crash", ""))
		assertPrimaryChanged(t, runFaultUnderLoad(t, l, "freeze", "")) // fencing has to kill the server
		for _, n := range l.DataNodes() {
			if log := readAgentLog(t, l, n); strings.Contains(log, "NO GATE") || strings.Contains(log, "watch the server's process") {
				t.Errorf("%s has no gate, or cannot watch its server", n)
			}
		}
	})
}

// TestNoNftables_PrimaryIsStillFenced runs a new cluster without nftables, so fencing can use only
// read_only and socket destruction.
func TestNoNftables_PrimaryIsStillFenced(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "baton")
	emulateKernel(t, program, nlconn.FilterChain)
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, AgentBinary: program})
	if _, err := waitCondition(testContext(t), l, currentPrimary(t, l), cluster.FirewallGateUnavailable, true); err != nil {
		t.Error(err)
	}
	assertPrimaryChanged(t, runFaultUnderLoad(t, l, "switchover", ""))
	assertPrimaryChanged(t, runFaultUnderLoad(t, l, "partition-nodes", "")) // the old primary's server keeps running and clients can reach it
}
