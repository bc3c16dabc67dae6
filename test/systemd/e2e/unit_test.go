package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/systemd"
)

// effects say for each directive of the unit what would be missing without it. Each is
// tried on a replica, whose agent runs, and leaves it running.
var effects = map[string]func(t *testing.T, h *systemd.Hosts, node string){
	"Description": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, "systemctl list-units baton.service | grep -F 'MySQL and MariaDB'")
	},
	"Documentation": func(t *testing.T, h *systemd.Hosts, node string) {
		// Images are made without manuals, so it is the package that is asked.
		on(t, h, node, `for d in $(systemctl cat baton | sed -n 's/^Documentation=//p'); do
				case $d in man:*) d=/man1/baton.1 ;; file:*) d=${d#file://} ;; esac
				dpkg -L baton | grep -F "$d" || { echo "the package has no $d"; exit 1; }
			done`)
	},
	"Before": func(t *testing.T, h *systemd.Hosts, node string) {
		inOrder(t, h, node, "baton.service ActiveEnter", "mariadb.service InactiveExit")
	},
	"After": func(t *testing.T, h *systemd.Hosts, node string) {
		inOrder(t, h, node, "nftables.service ActiveEnter", "baton.service InactiveExit")
		inOrder(t, h, node, "network-online.target ActiveEnter", "baton.service InactiveExit")
	},
	"Wants": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, "systemctl is-active network-online.target")
	},
	"StartLimitIntervalSec": func(t *testing.T, h *systemd.Hosts, node string) {
		for range 7 { // systemd gives up after five starts in ten seconds
			killed(t, h, node, "KILL")
		}
	},
	"Type": func(t *testing.T, h *systemd.Hosts, node string) {
		// The agent answers as soon as the unit has started, which may be before it has read the store.
		on(t, h, node, `systemctl restart baton
			said=$(baton status 2>&1) || echo "$said" | grep -F 'the agent has only just started'`)
	},
	"ExecStart": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, "readlink /proc/$(systemctl show -P MainPID baton)/exe | grep -x /usr/bin/baton")
	},
	"ExecReload": func(t *testing.T, h *systemd.Hosts, node string) {
		before := mainPID(t, h, node)
		on(t, h, node, "cp /etc/baton/baton.yaml /root; printf 'log:\\n  level: debug\\n' >>/etc/baton/baton.yaml; systemctl reload baton")
		waitFor(t, h, node, "journalctl -u baton -n 200 | grep -F level=DEBUG")
		on(t, h, node, "cp /root/baton.yaml /etc/baton/; systemctl reload baton")
		if now := mainPID(t, h, node); now != before {
			t.Error("the agent was restarted for it")
		}
	},
	"Restart": func(t *testing.T, h *systemd.Hosts, node string) {
		killed(t, h, node, "TERM") // as by an administrator, after which it ends in good order
	},
	"RestartPreventExitStatus": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, "cp /etc/baton/baton.yaml /root; echo 'nonsense: 1' >>/etc/baton/baton.yaml; ! systemctl restart baton")
		waitFor(t, h, node, "systemctl is-failed baton")
		if status := strings.TrimSpace(on(t, h, node, "systemctl show -P ExecMainStatus baton")); status != "2" {
			t.Errorf("with a wrong file the agent ends with status %s", status)
		}
		on(t, h, node, "cp /root/baton.yaml /etc/baton/; systemctl start baton")
	},
	"KillMode": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, `sleep 1000 >/dev/null 2>&1 & pid=$!
			echo $pid >/sys/fs/cgroup/$(systemctl show -P ControlGroup baton)/cgroup.procs
			systemctl restart baton
			kill $pid`)
	},
	"OOMScoreAdjust": func(t *testing.T, h *systemd.Hosts, node string) {
		if _, err := h.Run(inTime(t), node, "echo -900 >/proc/self/oom_score_adj"); err != nil {
			t.Skip("this machine's kernel lets nobody lower it")
		}
		on(t, h, node, "grep -x -- -900 /proc/$(systemctl show -P MainPID baton)/oom_score_adj")
	},
	"WantedBy": func(t *testing.T, h *systemd.Hosts, node string) {
		on(t, h, node, "systemctl is-active baton") // after the boot
	},
}

// TestTheUnit: every line of it has an effect, and each of these is wanted.
func TestTheUnit(t *testing.T) {
	h := shared(t)
	node := replicaOf(steady(t, h))

	// Some effects are seen when the host boots. Debian has the firewall's service disabled.
	on(t, h, node, "systemctl enable nftables; sync")
	powerLoss(t, h, node)
	steady(t, h)

	var directives []string
	for line := range strings.Lines(on(t, h, node, "systemctl cat baton.service")) {
		if d, _, is := strings.Cut(line, "="); is && !strings.HasPrefix(line, "#") && !slices.Contains(directives, d) {
			directives = append(directives, d)
		}
	}
	for _, d := range directives {
		t.Run(d, func(t *testing.T) {
			effect := effects[d]
			if effect == nil {
				t.Fatal("nobody knows what this line is for: say it in effects, or remove it")
			}
			effect(t, h, node)
			steady(t, h)
		})
	}
	for d := range effects {
		if !slices.Contains(directives, d) {
			t.Errorf("the unit has no %s any more", d)
		}
	}
}

// replicaOf is a node that is not the primary.
func replicaOf(primary string) string {
	return nodes[(slices.Index(nodes, primary)+1)%len(nodes)]
}

func mainPID(t *testing.T, h *systemd.Hosts, node string) string {
	t.Helper()
	return strings.TrimSpace(on(t, h, node, "systemctl show -P MainPID baton"))
}

// killed ends an agent with a signal, and waits until systemd has started another one.
func killed(t *testing.T, h *systemd.Hosts, node, signal string) {
	t.Helper()
	before := mainPID(t, h, node)
	on(t, h, node, "kill -"+signal+" "+before)
	err := lab.WaitUntil(inTime(t), "another agent runs on "+node, func(context.Context) error {
		if now := mainPID(t, h, node); now == "0" || now == before {
			return fmt.Errorf("its number is %s", now)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// inOrder reports a unit that came to a state, since the host booted, before another one
// had come to its.
func inOrder(t *testing.T, h *systemd.Hosts, node, first, then string) {
	t.Helper()
	at := func(what string) int {
		unit, state, _ := strings.Cut(what, " ")
		text := strings.TrimSpace(on(t, h, node, "systemctl show -P "+state+"TimestampMonotonic "+unit))
		n, err := strconv.Atoi(text)
		if err != nil || n == 0 {
			t.Fatalf("%s has never been there: %q", what, text)
		}
		return n
	}
	if a, b := at(first), at(then); a > b {
		t.Errorf("%s came %d µs after %s", first, a-b, then)
	}
}
