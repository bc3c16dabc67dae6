package timeline

import (
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Recovery is what the surviving nodes knew about the old cluster when an operator ran `baton recover`.
type Recovery struct {
	Primary cluster.NodeName `json:"primary,omitempty"` // the last known primary
	// The old cluster stopped serving between LastServed, which is zero if unknown, and StoppedBy.
	LastServed time.Time `json:"last_served,omitzero"`
	StoppedBy  time.Time `json:"stopped_by,omitzero"`
	// Action names the operator and the lost nodes.
	Action string `json:"action,omitempty"`
	// HasAcknowledgedWrites is true if the surviving nodes had every write that was acknowledged
	// until the last contact. Findings explains that verdict and its limits.
	HasAcknowledgedWrites bool     `json:"has_acknowledged_writes,omitempty"`
	Findings              []string `json:"findings,omitempty"`
}

// IsFirstEpochOfRecovery reports whether e is the epoch with which a recovered cluster begins.
func IsFirstEpochOfRecovery(e cluster.Epoch) bool {
	return e.Generation() > 0 && e == e.Generation().StartEpoch()+1
}

// summarizeRecovery marks the first election of a recovered cluster as a recovery. The timelines of
// earlier versions have no details about it.
func (s *Switch) summarizeRecovery(timelines []NodeTimeline) {
	if s.Kind != KindBootstrap || !IsFirstEpochOfRecovery(s.First) {
		return
	}
	for _, p := range timelines {
		if p.Recovery.Action != "" {
			s.Recovery, s.From, s.Detail, s.Message = p.Recovery, p.Recovery.Primary, p.Recovery.Action, nil
		}
	}
	s.Kind, s.Reason = KindRecovery, cluster.NodesLost
}

// describeDataLoss returns the verdict of the recovery. reported lists the losses that became known later.
func (r Recovery) describeDataLoss(reported []string) string {
	text := ReplaceControlChars(strings.Join(append(reported, r.Findings...), "; "))
	switch {
	case text == "":
		return "unknown: see the recovery in `baton actions`"
	case r.HasAcknowledgedWrites && len(reported) == 0:
		return "none detected: " + text
	}
	return "possible: " + text
}
