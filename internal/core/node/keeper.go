package node

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// Keeper is what the holder of the lease knows of it: what is wanted, what is
// held, and whether the gate is extended with it. It sends nothing itself.
//
// The record says who keeps the lease. The store has it renewed again and again (Next). Voters are
// asked again and again (Asks), once it was taken in the store.
type Keeper struct {
	Settings cluster.Settings
	Self     cluster.NodeName
	Agent    string // incarnation
	Found    Found
	External bool // the store does not run on the nodes

	Held lease.Lease
	Open bool // the gate is open for the lease: it is extended with it
	Late int  // how often the lease was prolonged later than half of it after the time before

	covers cluster.Instant  // what the length of whatever is asked reaches, at least
	epoch  cluster.Epoch    // wanted; 0: none
	record cluster.Revision // that the writes of the lease key are guarded by
	key    cluster.Revision // the newest version of the lease key that was seen, whoever wrote it
	before time.Duration    // the longest lease that it speaks of
	token  cluster.Revision // the newest that this agent wrote for this epoch; 0: none
	seq    uint64
	tried  cluster.Instant // when Next was asked last
	first  cluster.Instant // when this agent sent its first write
	wrote  cluster.Instant // when the newest write was sent that the store accepted
	stored cluster.Instant // until when the store has granted the lease of this epoch
	last   cluster.Instant // when the lease was prolonged last
	lasts  time.Duration   // how long it usually lasts, as it was then
	low    low

	voters  []cluster.NodeName // who keep the lease; none: the store does
	votes   votes
	change  *change
	patient cluster.Instant // no change is tried before, as the one before it came to nothing
}

// Want says which epoch's lease is to be held from now on, under which revision of the record, and
// who keeps it: voters, or the store if there are none. It reports whether that is new.
func (k *Keeper) Want(epoch cluster.Epoch, record cluster.Revision, voters []cluster.NodeName) bool {
	changed := epoch != 0 && (k.epoch != epoch || k.record != record)
	if k.epoch != epoch {
		k.token, k.stored, k.votes = 0, 0, votes{}
	}
	k.epoch = epoch
	if record < k.record {
		return changed // the loop has yet to hear of what this agent has swapped in
	}
	if k.change != nil && record > k.change.record {
		k.change = nil // whatever became of it, this record says it
	}
	k.record, k.voters = record, voters
	return changed
}

// Keeps reports that a lease is wanted, and neither given up nor lost.
func (k *Keeper) Keeps(now cluster.Instant) bool {
	return k.epoch > k.Held.RevokedEpoch && !k.Held.IsLost(k.epoch, now)
}

// Latch gives up every term up to epoch.
func (k *Keeper) Latch(epoch cluster.Epoch) {
	k.Held = k.Held.Revoke(epoch)
	k.Open = false
	if k.epoch <= epoch {
		k.epoch = 0
	}
}

// Cover has whoever is asked from now on wait until then, at least. Where voters keep the lease,
// the key is written anew, for those whose agents restart read there how long they may have promised.
func (k *Keeper) Cover(until cluster.Instant) {
	if until > k.covers {
		k.covers, k.token = until, 0
	}
}

// Saw takes in what was seen of the lease key. The agent before this one may have left
// the gate open for longer than this one's leases last: it had other settings, or it
// prolonged the lease to be replaced. Until that is over the others have to wait for it,
// or they would conclude the end of the lease from this agent's shorter ones.
func (k *Keeper) Saw(w lease.Observation) {
	k.key, k.before = max(k.key, w.Rev), w.LongestLength()
	switch {
	case w.Holder != k.Self:
	case w.Agent != k.Agent:
		k.Cover(w.SeenAt.Add(w.Length))
	case w.Epoch == k.epoch && k.token != 0:
		k.token = max(k.token, w.Rev) // the answer to it was lost
	}
}

// length is what is asked for at now: never less than the kernel has been told already.
func (k *Keeper) length(l time.Duration, now cluster.Instant) time.Duration {
	return max(l, k.covers.Sub(now))
}

// A Renewal is a write of the lease key to be sent; Epoch is 0 if there is none.
type Renewal struct {
	Epoch  cluster.Epoch
	Record cluster.Revision // that it is guarded by
	// Key is the revision that the lease key must still have; nil: that does not matter. An agent
	// that was killed may have one under way, which must not count against its successor.
	Key   *cluster.Revision
	Lease cluster.Lease
	// Anew is the record, if it is to be written again as it is, in the same step. From then on the
	// store refuses the renewals of earlier agents, which may speak of a shorter lease.
	Anew *cluster.Record
}

// Next returns the write of the lease key to be sent at now.
func (k *Keeper) Next(now cluster.Instant) Renewal {
	k.tried = now
	byVotes := len(k.voters) > 0
	if !k.Keeps(now) || k.needsNoWrite(now) {
		return Renewal{}
	}
	k.first = cmp.Or(k.first, now)

	r := Renewal{Epoch: k.epoch, Record: k.record, Lease: k.value(k.voters, now)}
	key := k.key
	switch {
	case byVotes:
		r.Key = &key
		r.Lease.PreviousLength = k.before // for a voter that restarts, and finds only this
	case k.record == k.Found.Rev:
		r.Key, r.Anew = &key, k.Found.Record
	}
	return r
}

// value is what the lease key is to say of a lease that those voters keep.
func (k *Keeper) value(voters []cluster.NodeName, now cluster.Instant) cluster.Lease {
	k.seq++
	return cluster.Lease{SchemaVersion: cluster.SchemaVersion, Epoch: k.epoch, Holder: k.Self, Agent: k.Agent, Seq: k.seq,
		Length: k.length(k.usual(voters), now), IsolationLimit: k.isolation(voters)}
}

// usual is how long a lease lasts that those voters keep.
func (k *Keeper) usual(voters []cluster.NodeName) time.Duration {
	if len(voters) == 0 {
		return k.Settings.ForStoreLease().Lease
	}
	return k.Settings.Lease
}

// Due is how long the next write can wait at now. Others count on one every
// Renew, and twice as many are sent: the younger the lease is when the network
// fails, the longer a blip of it may be. As long as the store has not accepted the
// last one, another is sent every so often (Retry): the network may be back at any
// moment, and the lease runs. An agent that has just started is in the same hurry, for the
// lease of the one before it. After two leases there is no hurry left. Where voters keep
// the lease, one that was taken needs no more writes.
func (k *Keeper) Due(now cluster.Instant) time.Duration {
	if k.needsNoWrite(now) {
		confirm, _ := k.isolatedAt()
		return min(k.Settings.HeartbeatInterval, confirm.Sub(now))
	}
	s := k.Settings.ForStoreLease()
	due := k.wrote.Add(s.RenewInterval / 2)
	if k.epoch == 0 || now.Sub(max(k.wrote, k.first)) > 2*s.Lease {
		due = k.tried.Add(s.RenewInterval)
	}
	return due.Sub(now)
}

// Retry is how long a write may be without an answer until the next is sent.
func (k *Keeper) Retry() time.Duration { return k.Settings.StoreTimeout / 2 }

// Kept is what an answer led to.
type Kept struct {
	// Extend says that the kernel's copies of the lease are to be extended to
	// Until.
	Extend bool
	// Late is how long after the one before it the lease was prolonged, if that was
	// too long; 0 if it was not.
	Late time.Duration
	Of   time.Duration // how long the lease lasts
	// Changed says that the lease was taken, or that the answer changed nothing:
	// the node should look.
	Changed bool
	// Renew says that the next renewal is to be sent now, whenever it was due: the store
	// keeps the lease from now on, which had seldom heard of it before.
	Renew bool
}

// Renewed takes in that the store accepted, at rev, a write for epoch that was
// sent at sent; its answer is looked at now.
func (k *Keeper) Renewed(epoch cluster.Epoch, sent, now cluster.Instant, rev cluster.Revision) Kept {
	k.wrote, k.key = max(k.wrote, sent), max(k.key, rev)
	if epoch != k.epoch {
		return Kept{Changed: true}
	}
	k.token = max(k.token, rev)
	k.stored = max(k.stored, sent.Add(k.Settings.ForStoreLease().Lease))
	if len(k.voters) > 0 {
		return Kept{Changed: true} // now they can be asked
	}
	return k.prolong(now)
}

// prolong has the lease last for as long as it has been granted.
func (k *Keeper) prolong(now cluster.Instant) Kept {
	k.abandon(now)
	_, isolated := k.isolatedAt()
	until := min(k.grantedBy(k.voters), isolated)
	if k.change != nil {
		until = min(until, k.grantedBy(k.change.to))
	}
	before := k.Held
	k.Held = k.Held.Renewed(k.epoch, until, now)
	if k.Held.Until <= before.Until || k.Held.Epoch != k.epoch {
		return Kept{Changed: k.Held.RevokedEpoch != before.RevokedEpoch || len(k.voters) == 0}
	}
	kept := Kept{Extend: k.Open, Changed: before.Epoch != k.epoch || !before.IsValid(k.epoch, now)}
	if before.Epoch == k.epoch {
		k.low = k.low.saw(before.Until.Sub(now), now)
		// A lease that was extended for a restart needs no renewal for a while.
		if late := now.Sub(k.last); k.last != 0 && late > k.lasts/2 && before.Until.Sub(now) < k.lasts/2 {
			k.Late++
			kept.Late, kept.Of = late, k.lasts
		}
	}
	k.last, k.lasts = now, k.usual(k.voters)
	return kept
}

// Lowest is the least that was left of the lease when it was prolonged, in the last minute or
// two; 0 if it was not.
func (k *Keeper) Lowest(now cluster.Instant) time.Duration {
	if now.Sub(k.low.begun) > 2*lowFor {
		return 0
	}
	return k.low.least()
}

// low is what was left of the lease when least was, in this minute and in the one before.
type low struct {
	begun   cluster.Instant
	now     time.Duration
	earlier time.Duration // 0: nothing is known
}

const lowFor = time.Minute

func (l low) saw(left time.Duration, now cluster.Instant) low {
	switch since := now.Sub(l.begun); {
	case l.begun == 0 || since > 2*lowFor:
		return low{begun: now, now: left}
	case since > lowFor:
		return low{begun: now, now: left, earlier: l.now}
	}
	l.now = min(l.now, left)
	return l
}

func (l low) least() time.Duration {
	if l.earlier == 0 {
		return l.now
	}
	return min(l.now, l.earlier)
}

// grantedBy is until when the lease is granted by those who would keep it.
func (k *Keeper) grantedBy(voters []cluster.NodeName) cluster.Instant {
	if len(voters) == 0 {
		return k.stored
	}
	return lease.MajorityGrantedUntil(voters, k.votes.until)
}

// Prolong makes the lease last until then, after the store has accepted a renewal for
// epoch that covers it, and while none that does not can be accepted any more. It reports
// whether the lease was still held at now. Voters need only be asked: see Cover.
func (k *Keeper) Prolong(epoch cluster.Epoch, until, now cluster.Instant) bool {
	if !k.Held.IsValid(epoch, now) || k.covers < until {
		return false
	}
	k.Held.Until = max(k.Held.Until, until)
	return true
}

// Until is when the kernel is to shut the gate.
func (k *Keeper) Until() cluster.Instant { return k.Held.Until.Add(-k.Settings.Margin) }
