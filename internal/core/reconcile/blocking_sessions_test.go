package reconcile

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestIsClusterWaitingForNode_DependsOnFailoverPhase(t *testing.T) {
	for name, tt := range map[string]struct {
		r    cluster.Record
		own  cluster.Fact
		want bool
	}{
		"this node is being promoted": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 4}, true},
		"this node has written its marker": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 5}, false},
		"another node is being promoted": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db2"},
			cluster.Fact{}, false},
		"the election needs this node's promise": {cluster.Record{Epoch: 5, Phase: cluster.PhaseElecting},
			cluster.Fact{Promise: &cluster.Promise{Epoch: 4}}, true},
		"this node has promised": {cluster.Record{Epoch: 5, Phase: cluster.PhaseElecting},
			cluster.Fact{Promise: &cluster.Promise{Epoch: 5}}, false},
		"a backup locks the serving primary": {cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 4}, false},
	} {
		if got := MayKillBlockingSessions("db1", tt.r, tt.own, time.Second); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
		if MayKillBlockingSessions("db1", tt.r, tt.own, 0) {
			t.Errorf("%s: a limit of 0 does not disable killing", name)
		}
	}
}

func TestIsClusterWaitingForNode_IsTrueIfCandidateReplicatesFromNode(t *testing.T) {
	r := cluster.Record{Phase: cluster.PhasePromoting, Primary: "db2", Source: "db3", Required: gtid.MustParse("0-1-9")}
	for executed, want := range map[string]bool{"0-1-8": true, "0-1-9": false} {
		if got := isClusterWaitingForNode("db3", r, cluster.Fact{Server: cluster.ServerFact{Executed: gtid.MustParse(executed)}}); got != want {
			t.Errorf("at %s: got %t", executed, got)
		}
	}
}

func TestBlockingSessionTracker_KillsAfterLimit(t *testing.T) {
	var tracker BlockingSessionTracker
	for _, check := range []struct {
		name                       string
		at                         time.Duration
		isBlocked, want, hasKilled bool
	}{
		{"not blocked", time.Second, false, false, false},
		{"the block begins", 5 * time.Second, true, false, false},
		{"just before the limit", 6*time.Second - 1, true, false, false},
		{"at the limit", 6 * time.Second, true, true, true},
		{"still blocked just after the kill", 6*time.Second + 1, true, false, true},
		{"just before the second limit", 7*time.Second - 1, true, false, true},
		{"at the second limit", 7 * time.Second, true, true, true},
		{"the block ends", 8 * time.Second, false, false, false},
		{"a new block gets the full limit", 9 * time.Second, true, false, false},
	} {
		var kill bool
		tracker, kill = tracker.Update(check.isBlocked, cluster.Instant(check.at), time.Second)
		if kill != check.want || tracker.IncludePossible != check.hasKilled {
			t.Errorf("%s: kill is %t with %+v", check.name, kill, tracker)
		}
	}
}

func TestMayKillBackupLockHolders_OnlyDuringUnfinishedPromotion(t *testing.T) {
	for name, tt := range map[string]struct {
		phase           cluster.Phase
		primary, source cluster.NodeName
		limit           time.Duration
		want            bool
	}{
		"the source is not removed": {cluster.PhasePromoting, "db1", "db2", time.Second, true},
		"killing is disabled":       {cluster.PhasePromoting, "db1", "db2", 0, false},
		"a rolled-back switchover":  {cluster.PhasePromoting, "db1", "", time.Second, false},
		"another node is promoted":  {cluster.PhasePromoting, "db2", "db2", time.Second, false},
		"the promotion has ended":   {cluster.PhaseSteady, "db1", "db2", time.Second, false},
	} {
		own := cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerUp, Replica: cluster.ReplicaFact{Source: tt.source}}}
		if got := MayKillBackupLockHolders("db1", cluster.Record{Phase: tt.phase, Primary: tt.primary}, own, tt.limit); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
