package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// sites puts db1 and db2 into site a and db3 into b; only db3 acknowledges.
func sites(w *World) {
	w.Self = "db1"
	w.Settings.AcrossSites = true
	for i, site := range []string{"a", "a", "b"} {
		w.Settings.Nodes[i].Site = site
	}
	w.Record.Quorums[0].Members = []cluster.NodeName{"db3"}
	fact("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })(w)
}

func members(names ...cluster.NodeName) change {
	return record(func(r *cluster.Record) { r.Quorums[0].Members = names })
}

var commitsStandStill = fact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true })

// watched for so long, every 100 ms, until noon.
func (w World) watched(d time.Duration) World {
	var a Afar
	silent := w.AckSilentSince
	for now := noon.Add(-d); now <= noon; now = now.Add(100 * time.Millisecond) {
		silent = TrackAcks(silent, w, now)
		w.AckSilentSince = silent
		a = a.Look(w, now)
	}
	w.Afar = a
	return w
}

func TestWhoAcknowledgesWhereThereAreSites(t *testing.T) {
	down := fact("db3", func(f *cluster.Fact) { f.Server.State, f.Server.Replica.Receiver = cluster.ServerStopped, false })
	for name, tt := range map[string]struct {
		world World
		enter cluster.NodeName // who enters the ack set; or
		spare cluster.NodeName // whose acknowledgement need not count any more
	}{
		"another site does: nobody of the primary's own": {newWorld(sites).watched(time.Minute), "", ""},
		"commits wait for it, not for long yet": {
			newWorld(sites, commitsStandStill).watched(900 * time.Millisecond), "", ""},
		"they have waited for a lease": {
			newWorld(sites, commitsStandStill).watched(1200 * time.Millisecond), "db2", ""},
		"its server is down: nothing is to be waited for": {newWorld(sites, down).watched(200 * time.Millisecond), "db2", ""},
		"somebody works there": {
			newWorld(sites, inMaintenance("db3")).watched(200 * time.Millisecond), "db2", ""},
		"it is to get other data": {
			newWorld(sites, rejoins("db3")).watched(200 * time.Millisecond), "db2", ""},
		"it is not there": {
			newWorld(sites, members("db2"), down).watched(time.Minute), "", ""},
		"it comes back": {newWorld(sites, members("db2")).watched(time.Minute), "db3", ""},
		"it is back, and not for long yet": {
			newWorld(sites, members("db2", "db3"), acknowledging("db2")).watched(2 * time.Second), "", ""},
		"it has been back for long enough": {
			newWorld(sites, members("db2", "db3"), acknowledging("db2")).watched(4 * time.Second), "", "db2"},
		"it is back, and lacks something": {newWorld(sites, members("db2", "db3"), acknowledging("db2"),
			fact("db1", func(f *cluster.Fact) { f.Server.Executed = position("0-1-101") })).watched(time.Minute), "", ""},
		"who must acknowledge to get back what it lost does": {
			newWorld(sites, lostItsOwn("db2")).watched(time.Minute), "db2", ""},
		"and goes on until it has it": {newWorld(sites, members("db2", "db3"), lostItsOwn("db2"), acknowledging("db2"),
			fact("db2", func(f *cluster.Fact) {
				f.Server.Replica.Source, f.Server.Replica.Started, f.Server.Replica.Receiver = "db1", true, true
			})).watched(time.Minute), "", ""},
		"two have to acknowledge, so one of them may be next to it": {
			newWorld(sites, func(w *World) { w.Settings.Acks, w.Record.Quorums[0].K = 2, 2 }).watched(time.Minute), "db2", ""},
		"nobody does yet: another site is asked first": {
			newWorld(sites, members()).watched(time.Minute), "db3", ""},
		"it is not wanted": {newWorld(sites, func(w *World) { w.Settings.AcrossSites = false }).watched(time.Minute), "db2",
			""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			var enters cluster.NodeName
			if out.Next != nil {
				enters = out.Next.Joining
				for _, m := range out.Next.CurrentAckQuorum().Members {
					if !slices.Contains(tt.world.Record.CurrentAckQuorum().Members, m) {
						enters = m
					}
				}
			}

			if enters != tt.enter {
				t.Errorf("%q enters the ack set, want %q: %s", enters, tt.enter, out.Detail)
			}
			var want []cluster.NodeName
			if tt.spare != "" {
				want = append(want, tt.spare)
			}
			if got := tt.world.Afar.Spare(tt.world, noon); !slices.Equal(got, want) {
				t.Errorf("%v may leave the ack set, want %v", got, want)
			}
		})
	}
}

func acknowledging(n cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) { f.Server.Replica.SemiSync = true })
}

// lostItsOwn: n was primary, and dropped the end of its log, which the others have.
func lostItsOwn(n cluster.NodeName) change {
	return func(w *World) {
		for _, m := range []cluster.NodeName{"db1", "db3"} {
			fact(m, func(f *cluster.Fact) { f.Server.Executed = position("0-1-100,0-7-95") })(w)
		}
		fact(n, func(f *cluster.Fact) {
			f.Server.ID, f.Server.Executed, f.Server.Replica = 7, position("0-1-50,0-7-90"), cluster.ReplicaFact{Applier: true}
		})(w)
	}
}

// A line between two sites that fails every now and then: each time commits wait until it
// is known, so it is relied on alone less and less soon.
func TestAFarSiteThatComesAndGoesIsReliedOnLessAndLessSoon(t *testing.T) {
	both := newWorld(sites, members("db2", "db3"), acknowledging("db2"))
	cut := newWorld(sites, members("db2", "db3"), acknowledging("db2"),
		fact("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false }))
	now := noon
	var a Afar
	look := func(w World) World {
		now = now.Add(100 * time.Millisecond)
		w.HeardAt = now // all is heard of
		w.AckSilentSince = TrackAcks(nil, w, now)
		a = a.Look(w, now)
		w.Afar = a
		return w
	}

	var trials []time.Duration
	for range 12 {
		for range 15 {
			look(cut)
		}
		if !a.Gone {
			t.Fatal("it has been away for longer than a lease, and is waited for")
		}
		from := now
		for w := look(both); len(a.Spare(w, now)) == 0; w = look(both) {
			if now.Sub(from) > time.Hour {
				t.Fatal("it is never relied on again")
			}
		}
		trials = append(trials, now.Sub(from).Round(time.Second))
	}

	if !slices.IsSorted(trials) || trials[0] > 4*time.Second || trials[1] < 2*trials[0] || trials[11] != longestTrial {
		t.Errorf("it was tried for %v", trials)
	}
	for range 36000 {
		look(both)
	}
	look(cut)
	for range 15 {
		look(cut)
	}
	from := now
	for w := look(both); len(a.Spare(w, now)) == 0; w = look(both) {
	}
	if got := now.Sub(from).Round(time.Second); got != trials[0] {
		t.Errorf("after an hour in which all was well it is tried for %s, as if that were not long ago", got)
	}
}

// TestTheAckSetOfATermWithSites holds who acknowledges from the first commit on.
func TestTheAckSetOfATermWithSites(t *testing.T) {
	four := func(w *World) {
		w.Settings.Nodes = append(w.Settings.Nodes, cluster.Node{Name: "db4", Role: cluster.DataRole, Site: "b"})
		f := w.Facts["db3"]
		f.Value.Node, f.Value.Agent, f.Value.Server.Incarnation = "db4", "a-db4", "s-db4"
		w.Facts["db4"] = f
		w.Record.Quorums[0].Members = []cluster.NodeName{"db3", "db4"}
	}

	// It was heard of a moment ago, and knows of no election.
	siteLost := func(w *World) { quiet("db1", 1100*time.Millisecond)(w); quiet("db2", 1100*time.Millisecond)(w) }
	takePart := func(w *World) {
		for _, n := range w.Settings.DataNodes() {
			fact(n, func(f *cluster.Fact) { f.Epoch = 6 })(w)
		}
	}

	handedTo := func(to cluster.NodeName) change {
		return func(w *World) {
			w.Record.Phase, w.Record.Candidate = cluster.PhaseHandoff, to
			fact("db1", func(f *cluster.Fact) {
				f.FinalPosition = &cluster.Position{Epoch: 5, At: position("0-1-100")}
				f.Server.ReadOnly = true
			})(w)
		}
	}

	for name, tt := range map[string]struct {
		world   World
		primary cluster.NodeName
		want    []cluster.NodeName
	}{
		"its own site goes on": {newWorld(sites, four, electingAfterDb1, takePart, fact("db1", serverDown),
			promise("db2", "0-1-100"), promise("db3", "0-1-100"), promise("db4", "0-1-100")),
			"db2", []cluster.NodeName{"db3", "db4"}},
		"its site is gone, so there is nobody elsewhere": {
			newWorld(sites, four, electingAfterDb1, siteLost, promise("db3", "0-1-100"), promise("db4", "0-1-100"),
				fact("db3", func(f *cluster.Fact) { f.Epoch = 6 }), fact("db4", func(f *cluster.Fact) { f.Epoch = 6 })),
			"db3", []cluster.NodeName{"db4"}},
		"handed over within the site": {newWorld(sites, four, handedTo("db2")), "db2", []cluster.NodeName{"db3", "db4"}},
		"handed over to another one":  {newWorld(sites, four, handedTo("db3")), "db3", []cluster.NodeName{"db1", "db2"}},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			if out.Next == nil || out.Next.Primary != tt.primary {
				t.Fatalf("%s is not promoted: %s %s %+v", tt.primary, out.Why, out.Detail, out.Next)
			}
			if got := out.Next.CurrentAckQuorum().Members; !slices.Equal(got, tt.want) {
				t.Errorf("the ack set is %v, want %v", got, tt.want)
			}
		})
	}
}

// TestTheRoleStaysInItsSite: the promise of another site is enough to know every
// acknowledged write, and mostly not the first to be wanted as primary.
func TestTheRoleStaysInItsSite(t *testing.T) {
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"its neighbour is about to promise": {newWorld(sites, electingAfterDb1, promise("db3", "0-1-100")), ""},
		"it has promised, and fetches": {newWorld(sites, electingAfterDb1, promise("db3", "0-1-101"),
			promise("db2", "0-1-100")), "db2"},
		"it is not heard of": {newWorld(sites, electingAfterDb1, promise("db3", "0-1-100"),
			quiet("db2", 1100*time.Millisecond)), "db3"},
		"it has had its time": {newWorld(sites, electingAfterDb1, promise("db3", "0-1-100"),
			phase(cluster.PhaseElecting, time.Second)), "db3"},
		"a person wants the role to go there": {newWorld(sites, electingAfterDb1, promise("db3", "0-1-100"),
			record(func(r *cluster.Record) { r.Candidate = "db3" })), "db3"},
	} {
		t.Run(name, func(t *testing.T) {
			got, out := cluster.NodeName(""), Next(tt.world, noon)
			if out.Next != nil {
				got = out.Next.Primary
			}
			if got != tt.want {
				t.Errorf("%q is chosen, want %q: %s", got, tt.want, out.Detail)
			}
		})
	}
}
