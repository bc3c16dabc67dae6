package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// linked has every node of the world reach those, and db1, which looks, hold the lease.
func linked(links map[cluster.NodeName][]cluster.NodeName) change {
	return func(w *World) {
		for n, to := range links {
			fact(n, func(f *cluster.Fact) { f.Links = to })(w)
		}
		w.Self, w.Held, w.StoreAt = "db1", noon.Add(w.Settings.Lease), noon
	}
}

func TestWhoKeepsTheLease(t *testing.T) {
	type names = []cluster.NodeName
	all := map[cluster.NodeName]names{"db1": {"db2", "db3"}, "db2": {"db1", "db3"}, "db3": {"db1", "db2"}}
	without := func(cut cluster.NodeName) map[cluster.NodeName]names {
		links := map[cluster.NodeName]names{}
		for n, to := range all {
			links[n] = slices.DeleteFunc(slices.Clone(to), func(m cluster.NodeName) bool { return m == cut || n == cut })
		}
		return links
	}
	byNodes := record(func(r *cluster.Record) { *r = r.WithVoters(names{"db1", "db2", "db3"}) })
	lasting := func(since time.Duration) change {
		return func(w *World) {
			if w.Linked(noon) {
				w.LinkedAt = noon.Add(-since)
			}
			if len(w.Apart(noon)) > 0 {
				w.ApartAt = noon.Add(-since)
			}
		}
	}
	half := func(w *World) { w.Held = noon.Add(w.Settings.Lease / 3) }
	unvoted := func(part time.Duration) change {
		return func(w *World) { w.UnvotedAt = noon.Add(-w.Settings.Lease / part) }
	}
	for name, tt := range map[string]struct {
		w    World
		want cluster.Reason
	}{
		"the store, for a moment after all have met": {newWorld(linked(all), lasting(time.Second)), cluster.NoReason},
		"then the nodes":                             {newWorld(linked(all), lasting(time.Minute)), cluster.LeaseToNodes},
		"not if one does not reach another":          {newWorld(linked(without("db3")), lasting(time.Minute)), cluster.NoReason},
		"one that is away is not waited for":         {newWorld(linked(without("db3")), silent("db3"), lasting(time.Minute)), cluster.LeaseToNodes},
		"with a store that outlives them it is":      {newWorld(linked(without("db3")), silent("db3"), func(w *World) { w.External = true }, lasting(time.Minute)), cluster.NoReason},
		"a replica decides nothing of it":            {newWorld(linked(all), lasting(time.Minute), from("db2")), cluster.NoReason},
		"the nodes, as long as they answer":          {newWorld(byNodes, linked(all), lasting(time.Minute)), cluster.NoReason},
		"the store, if they do not and it does":      {newWorld(byNodes, linked(all), half, unvoted(8)), cluster.LeaseToStore},
		"the nodes, if the store has just come back": {newWorld(byNodes, linked(all), half, unvoted(9)), cluster.NoReason},
		"nobody else, if the store does not either":  {newWorld(byNodes, linked(all), half, func(w *World) { w.StoreAt = noon.Add(-time.Hour) }), cluster.NoReason},
		"the store, if one that lives is shut off":   {newWorld(byNodes, linked(without("db3")), lasting(time.Minute)), cluster.LeaseToStore},
		"the nodes, if one of them is gone":          {newWorld(byNodes, linked(without("db3")), silent("db3"), lasting(time.Minute)), cluster.NoReason},
		"a store that outlives them, if one is gone": {newWorld(byNodes, linked(without("db3")), silent("db3"), func(w *World) { w.External = true }), cluster.LeaseToStore},
	} {
		t.Run(name, func(t *testing.T) {
			o := Next(tt.w, noon)
			if o.Why != tt.want || o.Keeps != (tt.want != cluster.NoReason) {
				t.Fatalf("%s (%s), changes who keeps it: %t", o.Why, o.Detail, o.Keeps)
			}
			if !o.Keeps {
				return
			}
			if byNodes := len(o.Next.Voters) > 0; byNodes != (tt.want == cluster.LeaseToNodes) || byNodes != (o.Next.SchemaVersion > cluster.SchemaVersion) {
				t.Errorf("the record has voters %v and schema %d", o.Next.Voters, o.Next.SchemaVersion)
			}
			if o.LeaseRev == nil || *o.LeaseRev != tt.w.Lease.Rev || o.Next.Epoch != tt.w.Record.Epoch {
				t.Errorf("guarded by %v, epoch %d", o.LeaseRev, o.Next.Epoch)
			}
		})
	}
}

// TestWhatAFencedPrimaryWasGrantedIsFree: its successor does not wait for the end of its lease.
func TestWhatAFencedPrimaryWasGrantedIsFree(t *testing.T) {
	fenced := fact("db1", func(f *cluster.Fact) { f.FencedEpoch = 5 })
	late := func(w *World) { s := w.Facts["db1"]; s.Rev = w.Lease.Rev + 1; w.Facts["db1"] = s }
	byNodes := record(func(r *cluster.Record) { *r = r.WithVoters([]cluster.NodeName{"db1", "db2", "db3"}) })
	o := Next(newWorld(byNodes, fenced, late), noon)
	if o.Next == nil || o.Next.Released == nil || *o.Next.Released != (cluster.ReleasedLease{Node: "db1", Token: 90}) {
		t.Fatalf("%s: %+v", o.Why, o.Next)
	}

	silent := newWorld(byNodes, func(w *World) { w.Lease.Votes = lease.Votes{Needed: 2, Over: 2} })
	if o := Next(silent, noon); o.Why != cluster.LeaseExpired || o.Next.Released != nil {
		t.Errorf("nobody has said that it stopped: %s, %+v", o.Why, o.Next)
	}
	silent.Lease.Votes.Over = 1
	if o := Next(silent, noon); o.Next != nil {
		t.Errorf("one node that hears nothing ends the term: %s", o.Why)
	}
}
