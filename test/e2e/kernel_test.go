//go:build lab

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/kernel"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// emulateKernel writes a wrapper script that runs baton as if the kernel lacked the given features.
// lacks is a comma-separated list.
func emulateKernel(t *testing.T, program string, lacks kernel.Feature) {
	t.Helper()
	script := fmt.Sprintf("#!/bin/sh\nexport %s=%s\nexec %s \"$@\"\n", kernel.MissingFeaturesEnv, lacks, testEnv.binary)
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

// TestOldKernel_AdoptedClusterStaysWritable adopts a running cluster on Linux 4.19, where Baton uses
// all its fallbacks.
func TestOldKernel_AdoptedClusterStaysWritable(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, Observe: true, Kernel: "4.19"})
	if err := activateAllAgents(t, l); err != nil {
		t.Fatal(err)
	}

	t.Run("a flushed firewall table is restored and reported", func(t *testing.T) {
		noError(t, process.Run(testContext(t), "ip", "netns", "exec", l.Network.Namespace("db3"), "nft", "flush", "ruleset"))
		waitForConditionDetail(t, l, "db3", cluster.FirewallGateFlushed, "changed Baton's firewall table, and Baton restored it")
	})

	t.Run("status and config check show the mode", func(t *testing.T) {
		want := cluster.Kernel{Release: "4.19.0-emulated", Mode: cluster.KernelModeFallback,
			Fallbacks: []cluster.KernelFallback{cluster.FallbackLeaseTimer, cluster.FallbackResetPackets, cluster.FallbackProcessPolling}}
		err := waitStatus(testContext(t), l, "all nodes report the fallback mode", []string{"db2"}, func(st api.Status) error {
			for _, n := range st.Nodes {
				if !reflect.DeepEqual(n.Kernel, want) {
					return fmt.Errorf("%s reports %+v", n.Name, n.Kernel)
				}
			}
			if out, err := runBaton(t, l, "db2", "status"); !strings.Contains(out, "fallback mode (lease-timer, reset-packets, process-polling) on db1") {
				return fmt.Errorf("baton status returned %v and printed:\n%s", err, out)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		out, _ := runOnKernel(t, l, l.KernelEnv(), "config", "check")
		for _, f := range want.Fallbacks {
			if !strings.Contains(out, "warning: kernel: Linux 4.19.0-emulated runs in fallback mode "+string(f)) {
				t.Errorf("config check does not show the fallback %s:\n%s", f, out)
			}
		}
	})

	t.Run("the kernel of CentOS 7 is refused", func(t *testing.T) {
		centos7 := append(l.KernelEnv(), kernel.ReleaseEnv+"=3.10.0-1160.el7.x86_64")
		for _, args := range [][]string{{"config", "check"}, {"run"}} {
			if out, err := runOnKernel(t, l, centos7, args...); err == nil || !strings.Contains(out, "(RHEL or CentOS 7) is not supported") {
				t.Errorf("baton %v returned %v and printed:\n%s", args, err, out)
			}
		}
	})

	t.Run("failover works with the fallbacks", func(t *testing.T) {
		assertPrimaryChanged(t, runFaultUnderLoad(t, l, "agent-freeze", "")) // only the kernel ends the lease
		assertPrimaryChanged(t, runFaultUnderLoad(t, l, "freeze", ""))       // fencing has to reset the clients and kill the server
		for _, n := range l.DataNodes() {
			if log := readAgentLog(t, l, n); strings.Contains(log, "NO GATE") || strings.Contains(log, "watch the server's process") {
				t.Errorf("%s has no gate, or cannot watch its server", n)
			}
		}
	})

	t.Run("the report of the flushed table ends", func(t *testing.T) {
		waitConditionClearedOnAllNodes(t, l, cluster.FirewallGateFlushed)
	})
}

// runOnKernel runs a baton command on db1 with the environment variables of an emulated kernel.
func runOnKernel(t *testing.T, l *lab.Lab, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(testContext(t), "ip",
		append([]string{"netns", "exec", l.Network.Namespace("db1"), testEnv.binary, "--config", l.ConfigFile("db1")}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestOldKernel_LosesNoWritesForAnyPrimaryFault(t *testing.T) {
	few := []string{"crash", "power", "agent-freeze"}
	for _, tt := range []struct {
		kernel, flavor string
		faults         []string
	}{
		{"4.18", flavor.MariaDB, allPrimaryFaults()}, {"4.19", flavor.MySQL, few}, {"5.4", flavor.MariaDB, few}, {"5.14", flavor.MariaDB, few},
	} {
		t.Run(tt.kernel, func(t *testing.T) {
			l := startLab(t, lab.Options{Flavor: tt.flavor, Kernel: tt.kernel})
			getLab := func(*testing.T) *lab.Lab { return l }
			t.Run("switchover", func(t *testing.T) { testSwitchoverUnderLoad(t, getLab) })
			testPrimaryFaults(t, tt.faults, getLab)
		})
	}
}

// TestNoNftables_PrimaryIsStillFenced runs a new cluster without nftables, so fencing can use only
// read_only and socket destruction.
func TestNoNftables_PrimaryIsStillFenced(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "baton")
	emulateKernel(t, program, kernel.FilterChain)
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, AgentBinary: program})
	if _, err := waitCondition(testContext(t), l, currentPrimary(t, l), cluster.FirewallGateUnavailable, true); err != nil {
		t.Error(err)
	}
	assertPrimaryChanged(t, runFaultUnderLoad(t, l, "switchover", ""))
	assertPrimaryChanged(t, runFaultUnderLoad(t, l, "partition-nodes", "")) // the old primary's server keeps running and clients can reach it
}
