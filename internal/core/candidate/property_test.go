package candidate

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// drawReplica generates a random replica. In its history, server 1 wrote sequence numbers up to 20,
// and server 4 wrote up to 40 in a newer epoch. Some replicas have extra transactions of server 1
// that the newer epoch never had.
func drawReplica(t *rapid.T, name cluster.NodeName) Replica {
	upTo := func(n int) string {
		switch {
		case n == 0:
			return ""
		case n <= 20:
			return fmt.Sprintf("0-1-%d", n)
		}
		return fmt.Sprintf("0-1-20,0-4-%d", n)
	}

	received := rapid.IntRange(0, 40).Draw(t, "received")
	done := rapid.IntRange(0, received).Draw(t, "applied")
	some := func(label string, w replicaOption) replicaOption {
		if rapid.IntRange(0, 5).Draw(t, label) == 0 {
			return w
		}
		return func(*Replica) {}
	}

	epoch := previousEpoch - 1
	if done > 20 {
		epoch = previousEpoch
	}
	options := []replicaOption{
		withApplied(upTo(done)), withMarker(epoch),
		withPreference(rapid.IntRange(0, 1).Draw(t, "prefer")),
		atSite(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "site")),
		some("never", neverPromote), some("failed", failedBefore), some("no log", noBinLog),
		some("held", heldForOperator), some("newer", withVersion("11.4.2")),
	}

	if received > 15 && done <= 20 && rapid.Bool().Draw(t, "tail") {
		return newTestReplica(name, "0-1-25", append(options, withApplied("0-1-25"))...)
	}
	r := newTestReplica(name, upTo(received), options...)
	some("silent", withoutPromise)(&r)
	switch rapid.IntRange(0, 7).Draw(t, "server") {
	case 0:
		serverStopped(&r)
	case 1:
		restartedWith(upTo(done))(&r)
	}

	return r
}

func drawElection(t *rapid.T) Election {
	e := Election{OldSite: "a", Sites: []string{"a", "b"}, Force: rapid.IntRange(0, 4).Draw(t, "force") == 0}
	var names []cluster.NodeName
	for i := range rapid.IntRange(0, 5).Draw(t, "replicas") {
		name := cluster.NodeName(fmt.Sprintf("db%d", i+2))
		names = append(names, name)
		e.Replicas = append(e.Replicas, drawReplica(t, name))
	}
	if rapid.Bool().Draw(t, "quorum") {
		e = e.withAckQuorum(1, names...)
	}
	if len(names) > 0 && rapid.IntRange(0, 3).Draw(t, "wanted") == 0 {
		e.RequestedNode = rapid.SampledFrom(names).Draw(t, "which")
	}
	return e
}

func TestChoosePrimary_IsIndependentOfInputOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := drawElection(t)
		first, _ := ChoosePrimary(e)
		again := e
		again.Replicas = slices.Clone(e.Replicas)
		if len(again.Replicas) > 0 {
			again.Replicas = rapid.Permutation(again.Replicas).Draw(t, "order")
		}
		before := slices.Clone(again.Replicas)
		other, _ := ChoosePrimary(again)
		if diff := cmp.Diff(first, other); diff != "" {
			t.Fatalf("the choice depends on the input order:\n%s", diff)
		}
		if diff := cmp.Diff(before, again.Replicas); diff != "" {
			t.Fatalf("Choose modified its input:\n%s", diff)
		}
	})
}

func TestChoosePrimary_WinnerIsEligible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e := drawElection(t)
		c, ok := ChoosePrimary(e)
		all := map[cluster.NodeName]Replica{}
		for _, r := range e.Replicas {
			all[r.Node.Name] = r
		}
		if want := len(all); ok && len(c.Rejected) != want-1 || !ok && len(c.Rejected) != want {
			t.Fatalf("%d of %d nodes were rejected, winner %q", len(c.Rejected), want, c.Winner)
		}
		if !ok {
			return
		}
		w := all[c.Winner]
		if w.Node.NeverPromote || w.Promise == nil || !w.isUp() || w.hasRestartedSinceVote() || w.HoldReason != "" || !w.Server.BinLog {
			t.Fatalf("%s must not serve: %+v", c.Winner, w)
		}
		has := w.Promise.Transactions()
		if c.Source != "" {
			s := all[c.Source]
			if !s.isUp() || s.Promise == nil || !s.Server.BinLog || s.hasRestartedSinceVote() {
				t.Fatalf("%s cannot be a source: %+v", c.Source, s)
			}
			has = has.Union(s.Promise.Transactions())
		}

		if !has.Contains(c.Required) {
			t.Fatalf("%s from %q has %s, and lacks %s", c.Winner, c.Source, has, c.Required.Subtract(has))
		}
	})
}

// The test simulates a primary that writes numbered transactions, each acknowledged once k members
// have received it. Then the primary dies, and some replicas die after their promise. If the
// surviving replicas satisfy the quorum, the choice must require every acknowledged transaction.
// Otherwise it must require everything that the dead replicas had applied.
func TestChoosePrimary_NeverLosesAcknowledgedWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 5).Draw(t, "members")
		k := rapid.IntRange(1, n).Draw(t, "k")
		var e Election
		var members, living []cluster.NodeName
		var received []int
		applied := 0
		for i := range n {
			name := cluster.NodeName(fmt.Sprintf("db%d", i+2))
			got := rapid.IntRange(1, 30).Draw(t, "received")
			done := rapid.IntRange(1, got).Draw(t, "applied")
			r := newTestReplica(name, fmt.Sprintf("0-1-%d", got), func(r *Replica) {
				r.Server.Executed = gtid.MustParse(fmt.Sprintf("0-1-%d", done))
				r.Promise.Executed = r.Server.Executed
			}, withPreference(rapid.IntRange(0, 2).Draw(t, "prefer")))
			members, received = append(members, name), append(received, got)
			switch rapid.IntRange(0, 5).Draw(t, "fate") {
			case 0:
				withoutPromise(&r)
			case 1:
				serverStopped(&r)
				applied = max(applied, done)
			default:
				living = append(living, name)
				applied = max(applied, done)
			}

			e.Replicas = append(e.Replicas, r)
		}

		e = e.withAckQuorum(k, members...)
		c, ok := ChoosePrimary(e)
		if !ok {
			return
		}
		slices.Sort(received)
		acknowledged := received[n-k] // at least k members received it
		if must := gtid.MustParse(fmt.Sprintf("0-1-%d", acknowledged)); e.Quorums[0].IsSatisfiedBy(living) &&
			!c.Required.Contains(must) {
			t.Fatalf("k=%d: %s was acknowledged, but only %s is required", k, must, c.Required)
		}
		if must := gtid.MustParse(fmt.Sprintf("0-1-%d", applied)); !e.Quorums[0].IsSatisfiedBy(living) &&
			!c.Required.Contains(must) {
			t.Fatalf("k=%d: %s was applied on a replica, but only %s is required", k, must, c.Required)
		}
	})
}
