package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// TestTheRemovalLeavesNothing: whoever removes the package has a host as before, also if
// the agent was dead already, and the others go on.
func TestTheRemovalLeavesNothing(t *testing.T) {
	for _, c := range []struct{ name, before string }{
		{"the agent runs", "true"},
		{"the agent is dead", `mkdir -p /run/systemd/system/baton.service.d
			printf '[Service]\nRestart=no\n' >/run/systemd/system/baton.service.d/dead.conf; systemctl daemon-reload
			kill -KILL $(systemctl show -P MainPID baton)`},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := shared(t)
			primary := steady(t, h)
			node := replicaOf(primary)
			if traces(t, h, node) == "" {
				t.Fatal("there is nothing to be removed: the test shows nothing")
			}
			w := clients(t, h, systemd.VirtualAddress)
			on(t, h, node, c.before)
			if c.before != "true" {
				waitFor(t, h, node, "systemctl is-failed baton")
				if traces(t, h, node) == "" {
					t.Error("a dead agent has left nothing: the test shows nothing")
				}
			}

			on(t, h, node, "apt-get remove -y baton")
			if left := traces(t, h, node); left != "" {
				t.Errorf("%s still has: %s", node, left)
			}

			on(t, h, node, "rm -rf /run/systemd/system/baton.service.d; apt-get install -y ./baton_*_amd64.deb; systemctl enable --now baton")
			j, now := kept(t, h, w)
			unfailing(t, j)
			if now != primary {
				t.Errorf("the role went from %s to %s", primary, now)
			}
		})
	}
}
