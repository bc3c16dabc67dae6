package candidate

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// withReceived makes the node receive transactions up to the position without applying them.
func withReceived(position string) replicaOption {
	return func(r *Replica) {
		held, err := r.Promise.Executed.ExtendToReceivedPosition(position)
		if err != nil {
			panic(err)
		}
		r.Promise.Received, r.Server.Replica.Received = held, held
	}
}

// Server 2 wrote up to 189, server 1 up to 199, server 2 up to 298, and server 1 again in this
// epoch. db3 acknowledged everything and has applied up to 199. It lacks 0-2-195, which never
// existed. That must not make its data look older, because only db3 has the newest transactions.
func TestChoosePrimary_AcceptsReplicaWhoseRelayLogSpansSeveralEpochs(t *testing.T) {
	db3 := newTestReplica("db3", "0-1-199,0-2-189", withMarker(previousEpoch-1), withReceived("0-1-354"))
	db2 := newTestReplica("db2", "0-1-345,0-2-298")
	c, ok := ChoosePrimary(electionAmong(db2, db3).withAckQuorum(1, "db2", "db3"))
	if !ok || !c.Required.Contains(gtid.MustParse("0-1-354")) || c.Winner != "db3" {
		t.Errorf("%s is chosen and needs %s (%s); 0-1-346..354 were acknowledged by db3 alone",
			c.Winner, c.Required, c.DescribeRejections())
	}
}

// db3 applied the last, unacknowledged writes of an earlier primary. Having received more of them
// does not make its data current.
func TestChoosePrimary_RejectsReplicaWithDataOfEarlierEpoch(t *testing.T) {
	db3 := newTestReplica("db3", "0-1-195", withMarker(previousEpoch-1), withReceived("0-1-199"))
	db3.Server.Replica.Source = "db4" // the earlier primary
	db2 := newTestReplica("db2", "0-1-189,0-2-194")
	c, ok := ChoosePrimary(electionAmong(db2, db3).withAckQuorum(1, "db2", "db3"))
	if !ok || c.Winner != "db2" || !gtid.MustParse("0-1-189,0-2-194").Contains(c.Required) {
		t.Errorf("%s is chosen and needs %s: %s", c.Winner, c.Required, c.DescribeRejections())
	}
}

// db1 was primary and died with the unacknowledged transactions 0-1-432..438. Server 2 continued
// from 431. db3 has received the newest epoch's transactions in that range, so its position covers
// db1's sequence numbers without containing its transactions.
func TestChoosePrimary_CandidateMayLackUnacknowledgedWritesOfOldEpoch(t *testing.T) {
	db1 := newTestReplica("db1", "0-1-438,0-2-431", withMarker(previousEpoch-1), restartedWith("0-1-438,0-2-431"),
		func(r *Replica) { r.Promise.Incarnation = "second" })
	db2 := newTestReplica("db2", "0-1-49,0-2-453")
	db3 := newTestReplica("db3", "0-1-49,0-2-373", withReceived("0-2-450"),
		func(r *Replica) { r.Server.Executed = gtid.MustParse("0-1-49,0-2-450") })
	c, ok := ChoosePrimary(electionAmong(db1, db2, db3).withAckQuorum(1, "db1", "db3"))
	if !ok || c.Winner != "db2" {
		t.Errorf("%q is chosen and needs %s (%s)", c.Winner, c.Required, c.DescribeRejections())
	}
}

// db2 was the last primary and is dead. Only db3 acknowledged in that epoch, and it has not applied
// the marker. db1, an earlier primary, has returned with the unacknowledged transactions
// 0-1-163..165.
func TestChoosePrimary_DoesNotPreferUnacknowledgedWritesOfEarlierPrimary(t *testing.T) {
	db1 := newTestReplica("db1", "0-1-165,0-3-126", withMarker(previousEpoch-1))
	db3 := newTestReplica("db3", "0-1-133,0-3-126", withMarker(previousEpoch-3), withReceived("0-2-164"))
	e := electionAmong(db1, db3)
	e.Quorums = []cluster.AckQuorum{{Epoch: previousEpoch, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1}}
	c, ok := ChoosePrimary(e)
	if !ok || c.Winner != "db3" || !c.Required.Contains(gtid.MustParse("0-2-164")) {
		t.Errorf("%q is chosen and needs %s (%s); 0-2-163 and 164 were acknowledged by db3 alone",
			c.Winner, c.Required, c.DescribeRejections())
	}
}

// db3 was the primary and is dead. Only db2 acknowledged its last writes, and db2 has not applied
// the marker. Because of a direct write on one of the replicas, db2 does not have everything that
// db1 has applied.
func TestChoosePrimary_KeepsAcknowledgedWritesDespiteErrantWrites(t *testing.T) {
	const (
		of1 = "11111111-1111-1111-1111-111111111111"
		of3 = "33333333-3333-3333-3333-333333333333"
	)
	for name, c := range map[string]struct{ db1, db2, received, last string }{
		"MariaDB, direct write on the lagging replica": {"0-1-152,0-3-153", "0-1-142,0-2-143", "0-3-170", "0-3-170"},
		"MariaDB, direct write on the other replica":   {"0-1-154,0-3-153", "0-3-152", "0-3-170", "0-3-170"},
		"MySQL, direct write on the other replica":     {of1 + ":1," + of3 + ":1-153", of3 + ":1-142", of3 + ":143-170", of3 + ":170"},
	} {
		for _, source := range []cluster.NodeName{"db3", ""} {
			db2 := newTestReplica("db2", c.db2, withMarker(previousEpoch-2), withReceived(c.received))
			db2.Server.Replica.Source = source
			e := electionAmong(newTestReplica("db1", c.db1), db2)
			e.Quorums = []cluster.AckQuorum{{Epoch: previousEpoch, Primary: "db3", Members: []cluster.NodeName{"db1", "db2"}, K: 1}}

			last, err := gtid.ParseTransaction(c.last)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := ChoosePrimary(e); !got.Required.WithoutWildcardRanges().Contains(last) {
				t.Errorf("%s, source %q: %q is chosen and needs %s (%s)", name, source, got.Winner, got.Required, got.DescribeRejections())
			}
		}
	}
}

// 0-3-113 was written directly on db3, a former primary, before it applied the marker of db4. db4
// is already past that sequence number, so it would wait for the transaction until its promotion
// times out.
func TestChoosePrimary_RejectsNodeThatSkippedRequiredGTID(t *testing.T) {
	e := electionAmong(newTestReplica("db3", "0-3-113,0-4-118"), newTestReplica("db4", "0-3-112,0-4-118", withPreference(9)))
	if c, _ := ChoosePrimary(e); c.Winner != "db3" {
		t.Errorf("%q is chosen, to fetch from %q (%s)", c.Winner, c.Source, c.DescribeRejections())
	}
}
