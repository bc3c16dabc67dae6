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

// WaitSteady waits until the lab is in the same state as after Up: clients reach one primary, and
// all other data nodes are ready to take over.
func (l *Lab) WaitSteady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	return WaitUntil(ctx, "the cluster is steady", l.CheckSteady)
}

// CheckSteady returns an error that explains why the lab is not steady, or nil if it is steady.
func (l *Lab) CheckSteady(ctx context.Context) error {
	switch l.Manager {
	case ManagerBaton:
		agree := l.Agents.checkAgreement
		if l.hasObserveModeAgent() {
			agree = l.Agents.checkObserveMode
		}
		if err := agree(ctx); err != nil {
			return err
		}

	case ManagerKeepalived:
		primary, err := l.program.findPrimary(ctx)
		if err == nil {
			err = l.VIPs.checkOnlyHolder(ctx, primary)
		}
		if err != nil {
			return err
		}
	}
	return l.program.checkSteady(ctx)
}

// CheckAgreement returns an error unless the agents of all given nodes report the same epoch and
// primary, and a steady cluster. It returns the status of the first node.
func CheckAgreement(ctx context.Context, nodes []string,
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
			return first, fmt.Errorf("%s reports epoch %d with primary %s, but %s reports epoch %d with primary %s",
				first.Node, first.Epoch, first.Primary, n, st.Epoch, st.Primary)
		}
		if err := checkStatusSteady(st, nodes); err != nil {
			return first, fmt.Errorf("status of %s: %w", n, err)
		}
	}
	return first, nil
}

// checkStatusSteady returns an error if one node's status shows that the cluster is not yet steady.
func checkStatusSteady(st api.Status, nodes []string) error {
	switch {
	case !st.HasRecord:
		return errors.New("the cluster record does not exist yet")
	case st.Phase != cluster.PhaseSteady:
		return fmt.Errorf("the phase is %s (%s %s)", st.Phase, st.Reason, st.Detail)
	case st.Online != len(nodes):
		return fmt.Errorf("only %d of %d agents are online", st.Online, len(nodes))
	case st.Acks.Durability == cluster.Lossless && len(st.Acks.Members) != expectedAckSetSize(st):
		return fmt.Errorf("the ack set is %v", st.Acks.Members)
	case st.Store.Unreachable || st.Store.Healthy != st.Store.Members:
		return fmt.Errorf("the store has %d members, of which %d are healthy: %s", st.Store.Members, st.Store.Healthy, st.Store.Detail)
	}

	for _, r := range st.Nodes {
		if !slices.Contains([]api.RuntimeRole{api.RolePrimary, api.RoleReplica, api.RoleWitness}, r.RuntimeRole) {
			return fmt.Errorf("%s is %s %s", r.Name, r.RuntimeRole, r.Held)
		}
	}
	return nil
}

// expectedAckSetSize returns the size of the ack set in a healthy cluster. This is the number of
// replicas in other sites, or the number of all replicas if no replica is in another site.
func expectedAckSetSize(st api.Status) int {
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

// autoRewindTimeout is how long the lab waits for nodes to rewind their errant transactions
// automatically. By default they do so if no client received an acknowledgement.
const autoRewindTimeout = 10 * time.Second

// RestoreSteadyState waits until the lab is in the same state as after Up. While it waits, it
// restores held nodes from a dump of the primary.
func (l *Lab) RestoreSteadyState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	restored, began := map[string]bool{}, time.Now()
	return WaitUntil(ctx, "the cluster is steady", func(ctx context.Context) error {
		if !l.Defaults || time.Since(began) >= autoRewindTimeout {
			if err := l.restoreHeldNodes(ctx, restored); err != nil {
				return err
			}
		}
		return l.CheckSteady(ctx)
	})
}

// restoreHeldNodes replaces the data of every node that is held because of errant transactions, as
// an operator would after reviewing them. The agents then restart the servers. It skips nodes that
// it has already restored, because their agents may not have noticed yet.
func (l *Lab) restoreHeldNodes(ctx context.Context, restored map[string]bool) error {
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
			if string(row.Name) != n || row.Errant == "" || restored[n] {
				continue
			}
			if err := l.DataDirs.restoreFromPrimary(ctx, n, primary); err != nil {
				return fmt.Errorf("restore %s, which has the errant transactions %s: %w", n, row.Errant, err)
			}
			restored[n] = true
		}
	}
	return nil
}
