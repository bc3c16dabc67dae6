package cluster

import (
	"fmt"
	"slices"
)

// maxEpoch is greater than any epoch that a cluster can reach. A greater value in the store is
// corrupt, and incrementing it could overflow.
const maxEpoch = Epoch(1) << 62

// validate rejects a cluster record that Baton could not have written. A node that acted on such a
// corrupt record could fence a healthy primary.
func (r Record) validate() error {
	named := r.Primary != ""
	switch r.Phase {
	case PhaseSteady, PhaseHandoff, PhasePromoting:
		if !named {
			return fmt.Errorf("corrupt cluster record: phase %s has no primary", r.Phase)
		}
	case PhaseFencing, PhaseElecting:
		if named {
			return fmt.Errorf("corrupt cluster record: phase %s must have no primary, but names %s", r.Phase, r.Primary)
		}
	default:
		return fmt.Errorf("phase %q: %w", r.Phase, ErrNewerSchema)
	}

	switch {
	case r.Epoch < 1 || r.Epoch > maxEpoch:
		return fmt.Errorf("corrupt cluster record: epoch %d is out of range", r.Epoch)
	case r.Phase == PhaseHandoff && r.Candidate == "":
		return fmt.Errorf("corrupt cluster record: phase %s has no candidate", r.Phase)
	case slices.ContainsFunc(r.Quorums, func(q AckQuorum) bool { return q.K < 0 || slices.Contains(q.Members, "") }):
		return fmt.Errorf("corrupt cluster record: invalid ack quorum %+v", r.Quorums)
	}
	return nil
}

// validate rejects a node fact that contains an out-of-range epoch.
func (f Fact) validate() error {
	newest := max(f.Epoch, f.NewestSeenEpoch, f.FencedEpoch, f.ClientsReset, f.ARPMutedEpoch, f.ServingEpoch, f.MarkerAckedEpoch, f.EndpointsEpoch, f.Server.Marker)
	if f.Promise != nil {
		newest = max(newest, f.Promise.Epoch, f.Promise.Marker)
	}
	if f.FinalPosition != nil {
		newest = max(newest, f.FinalPosition.Epoch)
	}
	if newest > maxEpoch {
		return fmt.Errorf("corrupt node fact: epoch %d is out of range", newest)
	}
	return nil
}
