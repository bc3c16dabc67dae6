package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// waitLimit is how long a cluster may take to come to what a test waits for.
const waitLimit = 2 * time.Minute

// waitStatus waits until every one of the nodes' agents says what check wants to
// hear; check returns what is missing.
func waitStatus(ctx context.Context, l *lab.Lab, what string, nodes []string, check func(api.Status) error) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	return lab.Until(ctx, what, func(ctx context.Context) error {
		var missing []error
		for _, n := range nodes {
			st, err := l.Agents.Status(ctx, n)
			if err == nil {
				err = check(st)
			}
			if err != nil {
				missing = append(missing, fmt.Errorf("%s: %w", n, err))
			}
		}
		return errors.Join(missing...)
	})
}

// waitCondition waits until a node has a condition, or no longer has it, and
// returns its detail.
func waitCondition(ctx context.Context, l *lab.Lab, node string, reason cluster.Reason,
	has bool) (detail string, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	what := fmt.Sprintf("%s has the condition %s", node, reason)
	if !has {
		what = fmt.Sprintf("%s has the condition %s no longer", node, reason)
	}
	err = lab.Until(ctx, what, func(ctx context.Context) error {
		st, err := l.Agents.Status(ctx, node)
		if err != nil {
			return err
		}
		for _, r := range st.Nodes {
			if string(r.Name) != node {
				continue
			}
			i := slices.IndexFunc(r.Conditions, func(c cluster.Condition) bool { return c.Reason == reason })
			if i >= 0 {
				detail = r.Conditions[i].Detail
			}
			if (i >= 0) != has {
				return fmt.Errorf("its conditions are %v", r.Conditions)
			}
		}
		return nil
	})
	return detail, err
}

// waitChoice waits until a switchover for which nobody is named would go to a
// node, in the eyes of another.
func waitChoice(ctx context.Context, l *lab.Lab, asked, want string) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	return lab.Until(ctx, "a switchover would go to "+want, func(ctx context.Context) error {
		st, err := l.Agents.Status(ctx, asked)
		switch {
		case err != nil:
			return err
		case st.Preview == nil:
			return errors.New("it has not thought about a switch yet")
		case string(st.Preview.Switchover.Candidate) != want:
			return fmt.Errorf("it would go to %s (%s)", st.Preview.Switchover.Candidate, st.Preview.Switchover.DecidedBy)
		}
		return nil
	})
}

// letAgentsLook waits until each agent has looked at the whole a number of times
// more, by what it tells another one each time.
func letAgentsLook(ctx context.Context, l *lab.Lab, times int) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	nodes := l.Nodes()
	told, last := map[string]int{}, map[string]int64{}
	return lab.Until(ctx, fmt.Sprintf("each agent has told %d times what it sees", times), func(ctx context.Context) error {
		for i, n := range nodes {
			other := nodes[(i+1)%len(nodes)]
			c := api.NewClient(l.ControlSocket(other))
			raw, err := c.Facts(ctx)
			c.Close()
			if err != nil {
				return fmt.Errorf("ask the agent of %s: %w", other, err)
			}
			now := raw.Facts[cluster.NodeName(n)].WallTime
			if before, known := last[n]; known && now != before {
				told[n]++
			}
			last[n] = now
		}
		for _, n := range nodes {
			if told[n] < times {
				return fmt.Errorf("%s has told it %d times", n, told[n])
			}
		}
		return nil
	})
}

// waitReaders waits until each address for readers is on a node that may have it.
func waitReaders(ctx context.Context, l *lab.Lab, what string, may func(node string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	return lab.Until(ctx, what, func(ctx context.Context) error {
		for _, a := range l.ReaderAddresses() {
			holders, err := l.Virtual.HoldersOf(ctx, a)
			if err != nil {
				return err
			}
			if len(holders) != 1 || !may(holders[0]) {
				return fmt.Errorf("%s is on %v", a, holders)
			}
		}
		return nil
	})
}

// leavesAckSet waits until commits on the primary count on a replica no more.
func leavesAckSet(t *testing.T, l *lab.Lab, primary, replica string) {
	t.Helper()
	err := waitStatus(inTime(t), l, replica+" acknowledges no more", []string{primary}, func(st api.Status) error {
		if slices.Contains(st.Acks.Members, cluster.NodeName(replica)) {
			return fmt.Errorf("the ack set is %v", st.Acks.Members)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// becomesPrimary waits until that node is, and its term has begun.
func becomesPrimary(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	err := waitStatus(inTime(t), l, node+" is primary", []string{node}, func(st api.Status) error {
		if string(st.Primary) != node || st.Phase != cluster.PhaseSteady {
			return fmt.Errorf("it is %q in phase %s: %s", st.Primary, st.Phase, st.Detail)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
