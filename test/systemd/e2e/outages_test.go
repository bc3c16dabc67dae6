package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// outagesVar is how often each fault is tried by TestOutages.
const outagesVar = "BATON_STOCK_OUTAGES"

// TestOutages measures what clients live through when something happens to the primary,
// with settings as people get them, and prints a table. It judges no time. `make
// bench-stock` runs it.
func TestOutages(t *testing.T) {
	runs, err := strconv.Atoi(os.Getenv(outagesVar))
	if err != nil {
		t.Skipf("%s does not say how often", outagesVar)
	}
	run := func(script string) func(*testing.T, *systemd.Hosts, string) {
		return func(t *testing.T, h *systemd.Hosts, primary string) { on(t, h, primary, script) }
	}
	link := func(up bool) func(*testing.T, *systemd.Hosts, string) {
		return func(t *testing.T, h *systemd.Hosts, primary string) {
			if err := h.SetLink(inTime(t), primary, up); err != nil {
				t.Fatal(err)
			}
		}
	}
	nothing := run("true")
	faults := []struct {
		name        string
		happens     func(t *testing.T, h *systemd.Hosts, primary string)
		isOverAgain func(t *testing.T, h *systemd.Hosts, primary string)
	}{
		{"server killed", run("kill -KILL $(pidof mariadbd)"), nothing},
		{"host lost", func(t *testing.T, h *systemd.Hosts, primary string) {
			if err := h.PowerOff(inTime(t), primary); err != nil {
				t.Fatal(err)
			}
		}, func(t *testing.T, h *systemd.Hosts, primary string) {
			if err := h.PowerOn(inTime(t), primary); err != nil {
				t.Fatal(err)
			}
		}},
		{"link lost", link(false), link(true)},
		{"server hangs", run("kill -STOP $(pidof mariadbd)"), run("kill -CONT $(pidof mariadbd) || true")},
		{"planned switch", run("baton switchover"), nothing},
		{"server restarted", run("systemctl restart mariadb"), nothing},
		{"agent restarted", run("systemctl restart baton"), nothing},
		{"firewall reloaded", run("systemctl start nftables; systemctl reload nftables"), nothing},
	}

	// What happens again and again here is the only failure of an hour elsewhere.
	h := shared(t)
	all(t, func(n string) error {
		_, err := h.Run(inTime(t), n, "printf 'automation:\\n  cool_down: 0s\\n  max_per_hour: 0\\n' >>/etc/baton/baton.yaml; sync; systemctl reload baton")
		return err
	})

	table := "| fault | median | maximum | connects that failed |\n|---|---|---|---|\n"
	for _, f := range faults {
		var outages []time.Duration
		failed := 0
		for range runs {
			h := shared(t)
			primary := steady(t, h)
			caughtUp(t, h, primary)
			c := clients(t, h, systemd.VirtualAddress)
			began := c.Now()
			f.happens(t, h, primary)
			write(t, c)
			end := c.Now()
			f.isOverAgain(t, h, primary)
			j, _ := kept(t, h, c)
			outages = append(outages, load.LongestGap(j, began, end).Length())
			for _, n := range load.CountConnects(j, began, true).Failed {
				failed += n
			}
		}

		slices.Sort(outages)
		middle := (outages[(runs-1)/2] + outages[runs/2]) / 2
		table += fmt.Sprintf("| %s | %.2f s | %.2f s | %d |\n", f.name, middle.Seconds(), outages[runs-1].Seconds(), failed)
	}
	var served, followed []time.Duration
	for range runs {
		s, f := afterAllWereLost(t)
		served, followed = append(served, s), append(followed, f)
	}
	slices.Sort(served)
	slices.Sort(followed)
	fmt.Printf("%d runs each:\n\n%s\nafter a power loss of all hosts, from the last server's start, at most: clients write %.1f s, all follow %.1f s\n",
		runs, table, served[runs-1].Seconds(), followed[runs-1].Seconds())
}

// caughtUp waits until all have what the primary has: who has just come back after the
// fault before applies for a while what it missed, and the next one would wait for that.
func caughtUp(t *testing.T, h *systemd.Hosts, primary string) {
	t.Helper()
	position := ask(t, h, primary, "SELECT @@gtid_current_pos")
	for _, n := range nodes {
		if n != primary {
			waitFor(t, h, n, "mariadb -Ne \"SELECT MASTER_GTID_WAIT('"+position+"', 1)\" | grep -x 0")
		}
	}
}

// afterAllWereLost returns how long after the start of the last server clients write, and
// the cluster is in order, once all hosts have lost their power.
func afterAllWereLost(t *testing.T) (served, followed time.Duration) {
	t.Helper()
	h := shared(t)
	steady(t, h)
	c := clients(t, h, systemd.VirtualAddress)
	if err := h.PowerOff(inTime(t), nodes...); err != nil {
		t.Fatal(err)
	}
	lost := c.Now()
	if err := h.PowerOn(inTime(t), nodes...); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		waitFor(t, h, n, "mariadb -e 'SELECT 1'")
	}
	started := c.Now()
	first, err := c.WaitForAck(inTime(t), lost, func(load.Ack) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	steady(t, h)
	followed = c.Now() - started
	kept(t, h, c)
	return max(first.Acked-started, 0), followed
}
