package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/process"
)

// death is an agent that dies at a point of a switch.
type death struct {
	crash bool   // the primary's server is killed; otherwise the switch is planned
	who   string // the old primary, the candidate or the third node
	point string
}

// These are tried by make test: in the midst of what cannot be undone.
func fewDeaths() []death {
	return []death{
		{false, "primary", "after drain"},
		{true, "candidate", "after promote"},
		{false, "candidate", "before detach"},
	}
}

// allDeaths are every step and every swap, on every node, before and after.
func allDeaths() []death {
	points := []string{
		"probe-addresses", "promise", "stop-replication", "apply", "begin-log", "promote", "gate", "writable",
		"detach",
		"semi-source", "semi-replica", "marker",
		"events", "address", "verify", "unblock", "follow", "ack-again", "cut-replica", "uncut-replica",
		"drain", "mute", "gate-read-only", "read-only", "release", "fence", "start-server",
		"swap handoff", "swap electing", "swap fencing", "swap promoting", "swap steady",
	}

	var all []death
	for _, crash := range []bool{false, true} {
		for _, who := range []string{"primary", "candidate", "third"} {
			for _, p := range points {
				all = append(all, death{crash, who, "before " + p}, death{crash, who, "after " + p})
			}
		}
	}
	return all
}

// TestAnAgentThatDiesAtAnyStepOfASwitch: whoever dies, the switch ends, forward or
// back, nothing is lost and nobody writes twice.
func TestAnAgentThatDiesAtAnyStepOfASwitch(t *testing.T) {
	few := os.Getenv(deathsVar) != "all"
	all, tries := allDeaths(), 1
	if few {
		// Who will be chosen after a crash can only be foretold: another one may
		// have received more by then, and the foretold one comes to no promotion.
		all, tries = fewDeaths(), 5
	}

	tried, came := 0, 0
	for _, d := range all {
		kind := "switchover"
		if d.crash {
			kind = "crash"
		}
		t.Run(fmt.Sprintf("%s/%s %s", kind, d.who, d.point), func(t *testing.T) {
			tried++
			l, died := shared(t, config.MariaDB), false
			for range tries {
				if died = diesDuring(t, l, d); died {
					came++
					break
				}
			}
			if few && !died {
				t.Errorf("in %d switches the agent never came to its point", tries)
			}
		})
	}

	// Of all the points, not every node comes to every one.
	if !few && tried == len(all) && came < 80 {
		t.Errorf("of %d points the agents came to %d", tried, came)
	}
}

// diesDuring lets one agent die, and reports whether it came to its point.
func diesDuring(t *testing.T, l *lab.Lab, d death) bool {
	t.Helper()
	ctx := inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	err := waitStatus(ctx, l, "it knows who would take over", []string{primary}, func(st api.Status) error {
		if st.Preview == nil || st.Preview.Failover.Candidate == "" {
			return fmt.Errorf("nobody could, yet")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	// Of replicas that keep up, the first by name is chosen. The preview is a worse guess: it
	// goes by what they last said they had left to apply.
	others := replicas(l, primary)
	candidate := others[0]
	node := map[string]string{"primary": primary, "candidate": candidate, "third": others[1]}[d.who]

	v, err := dieDuring(ctx, l, d.crash, candidate, node, d.point, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v.Verdict)
	t.Logf("died: %t, outage %.0f ms, by server %v, told: %v", v.Died, v.OutageMS, v.Servers, v.Told)
	return v.Died
}

// An outcome is what came of an agent that was to die in the midst of a switch.
type outcome struct {
	Died bool  // it came to its point
	Told error // what the one who asked for the switch was told
	lab.Verdict
}

// dieDuring has a node's agent die at a point of a switch under load, starts it
// again at once, as a service manager would, and judges what the clients saw once
// the lab is as before. With crash the primary's server is killed; otherwise the
// role is handed over as planned, to the node named.
func dieDuring(ctx context.Context, l *lab.Lab, crash bool, to, node, point string, o load.Options) (outcome, error) {
	if err := l.WaitSteady(ctx); err != nil {
		return outcome{}, err
	}
	before, err := l.Agents.Status(ctx, node)
	if err != nil {
		return outcome{}, err
	}
	c, err := l.Load.Start(ctx, o)
	if err != nil {
		return outcome{}, err
	}
	defer c.Stop()
	if _, err := c.Until(ctx, time.Second, func(load.Ack) bool { return true }); err != nil {
		return outcome{}, err
	}
	file := l.DeathFile(node)
	if err := errors.Join(os.WriteFile(file+".new", []byte(point), 0o600), os.Rename(file+".new", file)); err != nil {
		return outcome{}, err
	}
	asked, told := make(chan struct{}), error(nil)
	go func() {
		defer close(asked)
		if crash {
			told = killServer(l, string(before.Primary))
		} else {
			told = l.Agents.Switchover(ctx, to)
		}
	}()

	died, err := awaitDeath(ctx, l, node, func() bool {
		select {
		case <-asked:
		default:
			return false
		}
		st, err := l.Agents.Status(ctx, node)
		return err == nil && st.Phase == cluster.PhaseSteady && (st.Epoch > before.Epoch || !crash)
	})
	if err != nil {
		return outcome{}, err
	}
	<-asked // a killed server is started again by its agent
	if err := c.UntilEach(ctx, c.Now()+time.Second); err != nil {
		return outcome{}, fmt.Errorf("after the agent of %s was to die %s: %w", node, point, err)
	}

	// It may come to its point late, when the old primary follows.
	late, err := awaitDeath(ctx, l, node, func() bool { return l.Steady(ctx) == nil })
	if err != nil {
		return outcome{}, err
	}
	if err := os.Remove(file); errors.Is(err, os.ErrNotExist) && !died && !late {
		if late, err = awaitDeath(ctx, l, node, func() bool { return false }); err != nil { // it has just come to it
			return outcome{}, err
		}
	}

	if err := c.UntilEach(ctx, c.Now()); err != nil {
		return outcome{}, fmt.Errorf("after the agent of %s was to die %s: %w", node, point, err)
	}
	j := c.Stop()
	if err := l.Settle(ctx); err != nil {
		return outcome{}, fmt.Errorf("after the agent of %s was to die %s: %w", node, point, err)
	}
	v, err := l.Load.Judge(ctx, j, lab.WholeRun(), lab.ShortestTerm)
	return outcome{Died: died || late, Told: told, Verdict: v}, err
}

// awaitDeath waits until a node's agent has come to its point and died, and starts
// it again, or until over says that it need not.
func awaitDeath(ctx context.Context, l *lab.Lab, node string, over func() bool) (died bool, err error) {
	err = lab.Until(ctx, "the agent of "+node+" dies, or the switch is over", func(ctx context.Context) error {
		if p, known := process.Recorded(l.Dir, node+"-agent"); known && !p.Alive() {
			died = true
			return l.Agents.Start(ctx, node)
		}
		if !over() {
			return errors.New("neither yet")
		}
		return nil
	})
	return died, err
}

// killServer is not for healing: whoever started it starts it again.
func killServer(l *lab.Lab, node string) error {
	p, ok := process.Recorded(l.Dir, node+"-server")
	if !ok || !p.Alive() {
		return fmt.Errorf("no server runs on %s", node)
	}
	return p.Signal(unix.SIGKILL)
}
