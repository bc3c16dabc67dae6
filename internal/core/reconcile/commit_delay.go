package reconcile

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// CommitDelayInput is the state on which MayDelayCommits decides.
type CommitDelayInput struct {
	Self             cluster.NodeName
	Record           cluster.Record
	CatchUp          cluster.CatchUpState
	IsRequestPending bool // the request of CatchUp is in the store and has not been refused
	ShuttingDown     bool
	StoreUnavailable bool
}

// MayDelayCommits reports whether a switchover with --slow-writers may delay this server's commits.
func MayDelayCommits(in CommitDelayInput) bool {
	c, r := in.CatchUp, in.Record
	if !c.SlowWriters || c.Refusal != "" || r.Primary != in.Self || in.ShuttingDown || in.StoreUnavailable {
		return false
	}
	if r.Phase == cluster.PhaseHandoff {
		return r.Request == c.Request
	}
	return r.Phase == cluster.PhaseSteady && in.IsRequestPending
}

// SavedGroupCommitSettings is what an agent stores on disk while it delays commits, so that it can
// restore the operator's settings even after a restart.
type SavedGroupCommitSettings struct {
	Original cluster.GroupCommitSettings `json:"original"`
	// Waits are the group commit delays that Baton has set. If the server has any other delay, the
	// operator or a server restart has set it, and Baton keeps it.
	Waits []time.Duration `json:"waits"`
}

// operatorSettings returns the group commit settings that the operator chose, given the server's
// current settings.
func (s *SavedGroupCommitSettings) operatorSettings(now cluster.GroupCommitSettings) cluster.GroupCommitSettings {
	if slices.Contains(s.Waits, now.Wait) {
		now.Wait = s.Original.Wait
	}
	if now.Count == cluster.MaxGroupCommitCount {
		now.Count = s.Original.Count
	}
	return now
}

// PlanCommitDelay returns the settings that delay every commit by delay, and what must be saved
// before they are set. A delay of 0 returns the operator's settings and nothing to save. saved is nil
// if Baton has not changed the server's current settings.
func PlanCommitDelay(saved *SavedGroupCommitSettings, current cluster.GroupCommitSettings, delay time.Duration) (want cluster.GroupCommitSettings, save *SavedGroupCommitSettings) {
	save = &SavedGroupCommitSettings{Original: current}
	if saved != nil {
		save.Original, save.Waits = saved.operatorSettings(current), slices.Clone(saved.Waits)
	}
	if delay <= 0 {
		return save.Original, nil
	}
	want = cluster.GroupCommitSettings{Wait: delay.Truncate(time.Microsecond), Count: cluster.MaxGroupCommitCount}
	save.Waits = append(save.Waits, want.Wait)
	return want, save
}
