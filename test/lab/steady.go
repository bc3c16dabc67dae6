package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// WaitSteady waits until the lab is as it is after Up: one primary that
// clients reach, and everybody else following it.
func (l *Lab) WaitSteady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	return Until(ctx, "the cluster is steady", l.Steady)
}

// Steady reports what keeps the lab from being steady.
func (l *Lab) Steady(ctx context.Context) error {
	switch l.Manager {
	case ByBaton:
		agree := l.Agents.agreed
		if l.observes() {
			agree = l.Agents.observed
		}
		if err := agree(ctx); err != nil {
			return err
		}

	case ByKeepalived:
		primary, err := l.Servers.WritablePrimary(ctx)
		if err == nil {
			err = l.Virtual.at(ctx, primary)
		}
		if err != nil {
			return err
		}
	}
	return l.Replication.Check(ctx)
}

// Agreed reports what the agents of some nodes are not of one mind about, and else what they
// say.
func Agreed(ctx context.Context, nodes []string,
	status func(ctx context.Context, node string) (api.Status, error)) (first api.Status, err error) {
	for i, n := range nodes {
		st, err := status(ctx, n)
		if err != nil {
			return first, err
		}
		if i == 0 {
			first = st
		}
		if st.Epoch != first.Epoch || st.Primary != first.Primary {
			return first, fmt.Errorf("%s knows epoch %d with primary %s, %s knows epoch %d with primary %s",
				first.Node, first.Epoch, first.Primary, n, st.Epoch, st.Primary)
		}
		if err := settled(st, nodes); err != nil {
			return first, fmt.Errorf("says %s: %w", n, err)
		}
	}
	return first, nil
}

// settled reports what one node's status still waits for.
func settled(st api.Status, nodes []string) error {
	switch {
	case !st.HasRecord:
		return errors.New("there is no record yet")
	case st.Phase != cluster.PhaseSteady:
		return fmt.Errorf("the phase is %s (%s %s)", st.Phase, st.Reason, st.Detail)
	case st.Online != len(nodes):
		return fmt.Errorf("%d of %d agents are heard of", st.Online, len(nodes))
	case st.Acks.Durability == cluster.Lossless && len(st.Acks.Members) != acknowledging(st):
		return fmt.Errorf("the ack set is %v", st.Acks.Members)
	case st.Store.Unreachable || st.Store.Healthy != st.Store.Members:
		return fmt.Errorf("of the store's %d members, %d are well: %s", st.Store.Members, st.Store.Healthy, st.Store.Detail)
	}

	for _, r := range st.Nodes {
		if !slices.Contains([]api.RuntimeRole{api.RolePrimary, api.RoleReplica, api.RoleWitness}, r.Part) {
			return fmt.Errorf("%s is %s %s", r.Name, r.Part, r.Held)
		}
	}
	return nil
}

// acknowledging is how many replicas do while all is well: those of other sites, if there
// are any.
func acknowledging(st api.Status) int {
	site := map[cluster.NodeName]string{}
	for _, r := range st.Nodes {
		site[r.Name] = r.Site
	}
	replicas, elsewhere := 0, 0
	for _, r := range st.Nodes {
		if r.Role == cluster.DataRole && r.Name != st.Primary {
			replicas++
			if r.Site != site[st.Primary] {
				elsewhere++
			}
		}
	}
	return cmp.Or(elsewhere, replicas)
}

// byItself is how long nodes are left to take back what they alone have, as they do by
// default if no client was told.
const byItself = 10 * time.Second

// Settle waits until the lab is as it was after Up, giving new data to nodes
// that are held meanwhile.
func (l *Lab) Settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	renewed, began := map[string]bool{}, time.Now()
	return Until(ctx, "the cluster is steady", func(ctx context.Context) error {
		if !l.Defaults || time.Since(began) >= byItself {
			if err := l.renewHeld(ctx, renewed); err != nil {
				return err
			}
		}
		return l.Steady(ctx)
	})
}

// renewHeld gives new data to every node that is held because of errant
// transactions, as a person would after having looked at them. Their agents start the servers
// again. Nodes that were renewed are left alone: their agents have yet to find out.
func (l *Lab) renewHeld(ctx context.Context, renewed map[string]bool) error {
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	for _, n := range l.DataNodes() {
		st, err := l.Agents.Status(ctx, n)
		if err != nil {
			return err
		}
		for _, row := range st.Nodes {
			if string(row.Name) != n || row.Errant == "" || renewed[n] {
				continue
			}
			if err := l.Data.renew(ctx, n, primary); err != nil {
				return fmt.Errorf("give new data to %s, which has %s: %w", n, row.Errant, err)
			}
			renewed[n] = true
		}
	}
	return nil
}
