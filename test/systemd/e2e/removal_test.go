//go:build lab

package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// TestPackageRemoval_LeavesNoKernelState checks that removing the package removes Baton's kernel
// state from the host, even if the agent is already dead, and that the other nodes keep serving.
func TestPackageRemoval_LeavesNoKernelState(t *testing.T) {
	for _, c := range []struct{ name, before string }{
		{"the agent is running", "true"},
		{"the agent is dead", `mkdir -p /run/systemd/system/baton.service.d
			printf '[Service]\nRestart=no\n' >/run/systemd/system/baton.service.d/dead.conf; systemctl daemon-reload
			kill -KILL $(systemctl show -P MainPID baton)`},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := sharedCluster(t)
			primary := waitSteady(t, h)
			node := nextNode(primary)
			if listKernelState(t, h, node) == "" {
				t.Fatal("the test is ineffective: the host has no kernel state to remove")
			}
			w := startClients(t, h, systemd.VirtualAddress)
			runOn(t, h, node, c.before)
			if c.before != "true" {
				waitForScript(t, h, node, "systemctl is-failed baton")
				if listKernelState(t, h, node) == "" {
					t.Error("the test is ineffective: the killed agent left no kernel state")
				}
			}

			runOn(t, h, node, "apt-get remove -y baton")
			if left := listKernelState(t, h, node); left != "" {
				t.Errorf("%s still has kernel state: %s", node, left)
			}

			runOn(t, h, node, "rm -rf /run/systemd/system/baton.service.d; apt-get install -y ./baton_*_amd64.deb; systemctl enable --now baton")
			j, now := stopClientsAndVerify(t, h, w)
			assertNoFailedConnects(t, j)
			if now != primary {
				t.Errorf("the primary changed from %s to %s", primary, now)
			}
		})
	}
}
