package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestAllServersAreRestartedAtOnce, as by upgrades at the same hour on all hosts: whoever
// was primary before and cut somebody off then can be followed again.
func TestAllServersAreRestartedAtOnce(t *testing.T) {
	l, ctx := asUsersHaveIt(t), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	epoch := func() cluster.Epoch {
		t.Helper()
		st, err := l.Agents.Status(ctx, l.DataNodes()[0])
		if err != nil {
			t.Fatal(err)
		}
		return st.Epoch
	}
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()

	for round := range 4 {
		before := epoch()
		var all sync.WaitGroup
		for _, n := range l.DataNodes() {
			all.Go(func() {
				if err := errors.Join(l.Servers.Stop(ctx, n), l.Servers.Start(ctx, n)); err != nil {
					t.Error(err)
				}
			})
		}

		all.Wait()
		if err := c.UntilEach(ctx, c.Now()); err != nil {
			t.Fatal(err)
		}
		if err := l.WaitSteady(ctx); err != nil {
			t.Fatal(err)
		}
		if now := epoch(); now > before+2 {
			t.Errorf("round %d: the role moved %d times before clients could write", round, now-before)
		}
	}

	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
}

// TestServersWithDomainsOfTheirOwn: each writes in a domain of GTIDs of its own, as those
// do that had several sources.
func TestServersWithDomainsOfTheirOwn(t *testing.T) {
	rare(t)
	l, ctx := up(t, lab.Options{Defaults: true}), inTime(t)
	for i, n := range l.DataNodes() {
		file := filepath.Join(l.Dir, n, "my.cnf")
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, fmt.Appendf(text, "\ngtid_domain_id=%d\n", i+11), 0o640)
		}
		if err := errors.Join(err, l.Servers.Stop(ctx, n), l.Servers.Start(ctx, n), l.WaitSteady(ctx)); err != nil {
			t.Fatal(err)
		}
	}

	for _, fault := range []string{"switchover", "crash", "power", "switchover"} {
		moved(t, drill(t, l, fault, ""))
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}
