package reconcile

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// foreignFixture simulates a primary whose tracker is updated with each reading, and whose server
// executes the plan.
type foreignFixture struct{ in Input }

// newForeignFixture returns a fixture with db2 and db3 connected. waitCount is 0 for MariaDB.
func newForeignFixture(waitCount int) *foreignFixture {
	r := &foreignFixture{primaryInput()}
	r.in.Settings.AckLeaveTimeout = 2 * time.Second
	r.in.Lease.ExpiresAt = testNow.Add(time.Hour)
	r.in.LocalFact.Server.SemiSyncSource.WaitCount = waitCount
	r.membersHold("0-1-100")
	r.connect(2, 2, 3)
	return r
}

func (r *foreignFixture) connect(semiSync int, ids ...uint32) {
	srv := &r.in.LocalFact.Server
	srv.SemiSyncSource.Clients, srv.Connected, srv.ConnectedKnown = semiSync, nil, true
	for _, id := range ids {
		srv.Connected = append(srv.Connected, cluster.ConnectedReplica{ID: id})
	}
}

func (r *foreignFixture) membersHold(at string) {
	for n, id := range map[cluster.NodeName]uint32{"db2": 2, "db3": 3} {
		r.in.Peers[n] = cluster.Fact{Epoch: 5, Server: cluster.ServerFact{ID: id, Executed: mustParseGTID(at),
			Replica: cluster.ReplicaFact{SemiSync: true}}}
	}
}

// run advances the time by d, and returns the resulting wait count.
func (r *foreignFixture) run(d time.Duration) int {
	for end := r.in.Now.Add(d); r.in.Now < end; {
		r.in.Now = r.in.Now.Add(500 * time.Millisecond)
		r.in.LocalFact.Server.ReadCount++
		r.in.UnmanagedReplicas = r.in.UnmanagedReplicas.Update(r.in)
		steps := Next(r.in).Steps
		if i := slices.IndexFunc(steps, func(s Step) bool { return s.StepKind == StepSemiSyncSource }); i >= 0 {
			r.in.LocalFact.Server.SemiSyncSource.WaitCount = r.in.Settings.Acks + steps[i].ExtraAcks
		}
	}
	return r.in.LocalFact.Server.SemiSyncSource.WaitCount
}

func TestUnmanagedReplicas_AreCounted(t *testing.T) {
	for name, tt := range map[string]struct {
		semiSync int
		ids      []uint32
		want     int
	}{
		"only nodes":                                       {2, []uint32{2, 3}, 0},
		"an asynchronous foreign replica":                  {2, []uint32{2, 3, 900}, 0},
		"a semi-synchronous foreign replica":               {3, []uint32{2, 3, 900}, 1},
		"a foreign replica while a member is disconnected": {2, []uint32{2, 900}, 1},
		"a foreign replica that has not registered":        {3, []uint32{2, 3}, 1},
		"two of three foreign replicas acknowledge":        {4, []uint32{2, 3, 900, 901, 902}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newForeignFixture(1)
			r.connect(tt.semiSync, tt.ids...)
			if got := r.run(3 * time.Second); got != 1+tt.want || r.in.UnmanagedReplicas.Acks.Count != tt.want || r.in.UnmanagedReplicas.Acks.Uncompensated {
				t.Errorf("commits wait for %d with %+v, want %d foreign replicas, compensated", got, r.in.UnmanagedReplicas.Acks, tt.want)
			}
		})
	}
}

func TestUnmanagedReplicas_ReconnectingNodeIsNotCounted(t *testing.T) {
	r := newForeignFixture(0)
	r.connect(3, 2, 3)
	r.run(500 * time.Millisecond)
	if got := r.in.UnmanagedReplicas.Acks; got != (cluster.ForeignAcks{}) {
		t.Errorf("one reading led to %+v", got)
	}
}

func TestUnmanagedReplicas_LossRiskLastsUntilAckSetCatchesUp(t *testing.T) {
	r := newForeignFixture(0)
	r.connect(3, 2, 3, 900)
	r.in.LocalFact.Server.Executed = mustParseGTID("0-1-110")
	r.run(2 * time.Second)
	if f := r.in.UnmanagedReplicas; !f.Unprotected || !f.Acks.Uncompensated || f.Acks.Replicas != "server_id 900" {
		t.Fatalf("with the replica connected: %+v", f)
	}
	r.connect(2, 2, 3)
	r.run(time.Minute)
	if f := r.in.UnmanagedReplicas; !f.Acks.Uncompensated || f.Verified {
		t.Fatalf("only the replica that left has the last commits: %+v", f)
	}
	r.membersHold("0-1-110")
	r.run(time.Second)
	if f := r.in.UnmanagedReplicas; f.Acks.Uncompensated || !f.Verified {
		t.Errorf("the ack set has everything: %+v", f)
	}
}

// Lowering the count releases commits that only the foreign replica has acknowledged.
func TestUnmanagedReplicas_RequiredAcksDropAfterAckSetCatchesUp(t *testing.T) {
	for name, leaves := range map[string]bool{"the replica leaves": true, "the replica stalls": false} {
		t.Run(name, func(t *testing.T) {
			r := newForeignFixture(1)
			r.connect(3, 2, 3, 900)
			r.run(3 * time.Second)
			r.in.LocalFact.Server.Executed, r.in.LocalFact.Server.SemiSyncSource.Stuck = mustParseGTID("0-1-110"), true
			r.in.LocalFact.Server.StuckAt = mustParseGTID("0-1-110")
			if leaves {
				r.connect(2, 2, 3)
			}
			if got := r.run(time.Minute); got != 2 {
				t.Fatalf("commits wait for %d although the ack set lacks them", got)
			}
			r.membersHold("0-1-110")
			r.in.LocalFact.Server.Executed = mustParseGTID("0-1-120") // more commits have queued
			if got := r.run(time.Second); got != 1 || r.in.UnmanagedReplicas.Acks.Uncompensated == leaves {
				t.Fatalf("commits wait for %d with %+v", got, r.in.UnmanagedReplicas.Acks)
			}
			r.in.LocalFact.Server.SemiSyncSource.Stuck = false
			if got := r.run(extraAcksSuspension + time.Second); (got == 2) == leaves {
				t.Errorf("a minute later commits wait for %d", got)
			}
		})
	}
}

func TestUnmanagedReplicas_ExternallyRaisedAckCountStaysUntilCommitsBlock(t *testing.T) {
	r := newForeignFixture(2)
	if got := r.run(time.Minute); got != 2 {
		t.Fatalf("the count was changed to %d without need", got)
	}
	r.in.LocalFact.Server.SemiSyncSource.Stuck = true
	if got := r.run(time.Second); got != 1 {
		t.Errorf("commits that the ack set holds wait for %d", got)
	}
}

func TestUnmanagedReplicas_NodeWithUnknownServerIDIsNotCounted(t *testing.T) {
	r := newForeignFixture(1)
	r.in.Peers["db3"] = cluster.Fact{Epoch: 5}
	if got := r.run(3 * time.Second); got != 1 || r.in.UnmanagedReplicas.Acks.Count != 0 {
		t.Errorf("commits wait for %d with %+v, want no foreign replica", got, r.in.UnmanagedReplicas.Acks)
	}
}

func TestShouldDisconnectUnmanagedReplicas_OnlyIfAllAcknowledge(t *testing.T) {
	for name, tt := range map[string]struct {
		connections, acknowledging     int
		isEnabled, isUnprotected, want bool
	}{
		"all acknowledge":              {2, 2, true, true, true},
		"one is asynchronous":          {2, 1, true, true, false},
		"one is not listed":            {1, 2, true, true, false},
		"none is connected":            {0, 0, true, true, false},
		"disabled":                     {2, 2, false, true, false},
		"commits wait for the ack set": {2, 2, true, false, false},
	} {
		if got := ShouldDisconnectUnmanagedReplicas(tt.isEnabled, tt.connections, cluster.ForeignAcks{Count: tt.acknowledging}, tt.isUnprotected); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestUnmanagedReplicas_RecurringRiskStaysReported(t *testing.T) {
	r := newForeignFixture(0)
	for i, step := range []struct {
		absence time.Duration
		want    bool
	}{{6 * time.Minute, false}, {time.Minute, false}, {4 * time.Minute, true}, {6 * time.Minute, false}} {
		r.connect(3, 2, 3, 900)
		r.run(2 * time.Second)
		r.connect(2, 2, 3)
		if r.run(step.absence); r.in.UnmanagedReplicas.IsRecurring != step.want {
			t.Errorf("after connection %d: %+v", i+1, r.in.UnmanagedReplicas)
		}
	}
}

func TestUnmanagedReplicas_NameOutlastsDisconnection(t *testing.T) {
	r := newForeignFixture(0)
	r.connect(3, 2, 3, 900)
	r.run(2 * time.Second)
	named := r.in.UnmanagedReplicas.Acks.Replicas
	r.connect(3, 2, 3) // the replica has left the list, but is still counted
	r.run(2 * time.Second)
	r.connect(2, 2, 3)
	if r.run(2 * time.Second); named == "" || r.in.UnmanagedReplicas.LastReplicas != named {
		t.Errorf("got %+v, want the last replicas %q", r.in.UnmanagedReplicas, named)
	}
}
