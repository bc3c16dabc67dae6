// Package mutants answers whether the simulator would find a mistake: it holds
// planted ones, each a change to the production code of internal/core or to the sequences
// of internal/agent/executor, and its
// test builds the simulator with each and wants a promise broken.
//
// It never changes a file of the checkout: the changed source is laid over it
// while it is built (go build -overlay). The one rule: a mutant that does not
// apply any more is mended, not deleted.
package mutants

import "strings"

// Mutant is one planted mistake.
type Mutant struct {
	Name string
	File string // seen from internal/core
	Old  string // occurs there once
	New  string
	Seed uint64 // the simulator finds it from here on within a few seeds
	// Too are other places that have to be changed for the mistake to be one: what
	// one place lets through another would stop.
	Too []Edit
}

// Edit is a change of a text that occurs once in the mutant's file.
type Edit struct{ Old, New string }

// Apply returns the source with the mistake in it; ok is false if it does not
// apply any more.
func (m Mutant) Apply(source string) (mutated string, ok bool) {
	edits := []Edit{{m.Old, m.New}}
	edits = append(edits, m.Too...)
	for _, e := range edits {
		if strings.Count(source, e.Old) != 1 {
			return "", false
		}
		source = strings.Replace(source, e.Old, e.New, 1)
	}
	return source, true
}

// All are the planted mistakes.
func All() []Mutant {
	// Whoever is wrongly taken for one of an older term still keeps what it has acknowledged.
	notAcknowledged := []Edit{{"!known.Contains(f.acknowledgedBy(r))", "false"}}

	return []Mutant{
		{"lag counts only what a replica has not received", "node/measure.go",
			"n.Lag.Measure(replica.Executed, replica.at)", "n.Lag.Measure(replica.Held(), replica.at)", 0, nil},
		{"a node measures lag by its own stored position", "node/measure.go",
			"serverReading{n.Server, now, now, true}", "serverReading{n.published.Server, now, now, true}", 0, nil},
		{"a candidate that applies a large transaction counts as stalled", "decide/decide.go",
			"moved := max(seen.MovedAt, w.PhaseAt, w.HeardAt)", "moved := max(w.PhaseAt, w.HeardAt)", 0, nil},
		{"the readiness verdict counts the store member on the primary's host", "decide/survivors.go",
			"stopped := slices.Contains(gone, m) || !w.External && isNode && !slices.Contains(online, m)",
			"stopped := !slices.Contains(gone, m) && isNode && !slices.Contains(online, m)", 150, nil},
		{"the readiness verdict ignores what holds a failover back", "decide/readiness.go",
			"	case cluster.Nothing:\n", "	case cluster.Nothing, cluster.IsPaused:\n", 0, nil},
		{"a renewal counts from its answer", "node/keeper.go",
			"max(k.stored, sent.Add(k.Settings.InStore().Lease))", "max(k.stored, now.Add(k.Settings.InStore().Lease))", 0, nil},
		{"a swap that ends a term is not guarded by the lease's revision", "decide/world.go",
			"	o.LeaseRev = &rev\n", "	_ = rev\n", 0, nil},
		{"the end of a lease is concluded too early", "lease/lease.go",
			"return time.Duration(float64(min(length, longest))*(1+s.Drift)) + s.Margin", "return length * 3 / 4", 0, nil},
		{"a lease that the holder counts for longer than others do ends too early", "lease/lease.go",
			"w.SeenAt.Add(Lasts(max(s.Lease, w.Length), s))", "w.SeenAt.Add(Lasts(s.Lease, s))", 0, nil},
		{"the kernel is told a deadline after the lease's end", "node/keeper.go",
			"return k.Held.Until.Add(-k.Settings.Margin)", "return k.Held.Until.Add(k.Settings.Renew)", 0, nil},
		{"fencing does not latch: a late renewal opens the gate again", "node/keeper.go",
			"	if epoch != k.epoch {\n",
			"	if epoch == k.Held.Latched {\n		k.epoch, k.Held = epoch, lease.Lease{}\n	}\n	if epoch != k.epoch {\n", 0, nil},
		{"that it is fenced counts although it renewed since", "decide/decide.go",
			"f.Fenced > 0 && w.saidSinceLease(r.Previous) {", "f.Fenced > 0 {", 0, nil},
		{"the word of an agent before the one that holds the lease counts", "decide/failure.go",
			"(l.Holder != n || l.Agent == \"\" || l.Agent == w.fact(n).Agent)", "true", 0, nil},
		{"a fact that was under way for long takes the place of a newer one", "node/board.go",
			"known && f.Agent == before.Value.Agent && f.Seq < before.Value.Seq", "known && false", 0, nil},
		{"a candidate that stalls is not fenced", "decide/decide.go",
			"return endTerm(w, failed{why: why, detail: detail})",
			"return endTerm(w, failed{why: why, detail: detail, closed: true})", 0, nil},
		{"the ack set shrinks before the rest has caught up", "decide/acks.go",
			"	if !may {", "	if may = true; !may {", 0, nil},
		{"the old ack set is forgotten before the marker is acknowledged", "decide/handoff.go",
			"return append(slices.Clone(w.Record.Quorums), q)", "return []cluster.AckQuorum{q}", 59, nil},
		{"one who left the ack set may still acknowledge", "reconcile/primary.go",
			"	if in.Host.NoCut || !CommitsWait(in.Record, in.Settings) {", "	if true {", 0, nil},
		{"a lagging replica discards what it alone acknowledged", "reconcile/laggard.go",
			"q.K <= 1 && slices.Contains(q.Members, r.Primary)", "q.K <= 1", 0, nil},
		{"an election needs only one promise", "cluster/record.go",
			"Needed() int { return max(1, len(q.Members)-q.K+1) }", "Needed() int { return 1 }", 46, nil},
		{"a candidate serves without what its election was decided on", "reconcile/primary.go",
			"	case !srv.Executed.Contains(r.Required) && !srv.Held().Contains(r.Required):", "	case false:", 0, nil},
		{"a promise counts although the server died since", "decide/electing.go",
			"return !lives && !p.Executed.Union(f.Server.Executed).Contains(p.Received)", "return !lives && false", 0, nil},
		{"what one that fell silent has applied since its promise is not asked of the next primary", "candidate/holdings.go",
			"return r.applied()\n	case r.restarted", "return r.Promise.Executed\n	case r.restarted", 0, nil},
		{"a restarted primary's own word counts", "decide/electing.go",
			"if len(q.Members) > 0 && p != nil && q.OtherLife(p.Start) {", "if false && p != nil {", 79, nil},
		{"a primary goes on after its server has restarted", "reconcile/primary.go",
			"	case otherLife(in):", "	case false:", 0, nil},
		{"gaps in MariaDB's positions make a replica seem to be of an older term", "candidate/holdings.go",
			"	if own.Contains(r.holds) || !m.applied().Contains(own) {", "	if true {", 720, notAcknowledged},
		{"a tail counts as the newest data because nobody has applied what is newer", "candidate/holdings.go",
			"epoch > newest && len(members) > 0", "epoch > newest && false && len(members) > 0", 0, notAcknowledged},
		{"what a node sees of one whose gate shuts it out is evidence", "node/view.go",
			"		if _, veiled := n.veiled[of]; veiled {", "		if false {", 1104, nil},
		{"a replica that was cut off before it had back what it lost waits for ever", "reconcile/secondary.go",
			"!srv.Replica.Receiver && !acknowledge && mayNotAcknowledge(in) {", "false {", 0, nil},
		{"a replica that is not heard of while the store is silent counts as one that acknowledges no more", "node/node.go",
			"TrackAcks(n.AckSilent, w, now); s.StoreSilent {", "TrackAcks(n.AckSilent, w, now); false {", 0,
			[]Edit{{"Warned: n.Board.Facts[n.Self].Value.Cutting", "Warned: n.Plan.Cutting"}}},
		{"a restarted voter waits only for the newest lease", "lease/lease.go",
			"return max(w.Length, w.Earlier)", "return w.Length", 0, nil},
		{"a change of keepers is forgotten when its repetition is refused", "node/votes.go",
			"c.sent--; c.sent <= 0", "true", 0, nil},
		{"the renewals of a killed agent stay valid", "node/keeper.go", "case k.record == k.Found.Rev:", "case false:", 0, nil},
		{"a lease counts from a voter's answer", "node/votes.go",
			"max(k.votes.until[voter], sent.Add(q.Length))", "max(k.votes.until[voter], now.Add(q.Length))", 0, nil},
		{"one other voter is enough to hold a lease", "lease/voter.go",
			"return all[len(all)-Majority(voters)]", "return all[len(all)-1]", 0, nil},
		{"a restarted agent forgets what the one before it has granted", "lease/voter.go",
			"	v.Until = started.Add(Lasts(max(s.Lease, key.Longest()), s))\n", "", 0, nil},
		{"a voter grants a lease for less than it lasts", "lease/voter.go",
			"now.Add(Lasts(q.Length, s)))", "now.Add(q.Length/2))", 0, nil},
		{"a voter takes an older lease after a newer one", "lease/voter.go",
			"q.Epoch < v.Epoch || q.Token < v.Token", "false", 0, nil},
		{"what is over frees whoever holds a lease", "lease/voter.go",
			"over != nil && over.Node == v.To && v.Of <= over.Token", "over != nil", 0, nil},
		{"others keep the lease before they know for how long the gate is open", "node/votes.go",
			"len(to) > 0 && k.grantedBy(to) < k.Held.Until", "false", 0, nil},
		{"a voter grants before it has read the store", "lease/voter.go",
			"	if !v.begun {", "	if false {", 0, nil},
		{"a voter grants the lease while another one has it", "lease/voter.go",
			"now < v.Until && v.To != q.Holder", "false", 0, nil},
		{"what was over long ago frees a newer lease of the same host", "lease/voter.go",
			" && v.Of <= over.Token", "", 0, nil},
		{"what is over frees the older leases of all hosts", "lease/voter.go",
			" && over.Node == v.To", "", 0, nil},
		{"the lease goes to a store that has just come back", "decide/keeps.go",
			"w.UnvotedAt.Add(w.Settings.Lease / 8)", "w.UnvotedAt", 0, nil},
		{"a majority of the data nodes is enough", "node/keeper.go",
			"lease.Counted(voters,", "lease.Counted(k.Settings.DataNodes(),", 0, nil},
		{"a majority of the holder's own list of nodes is enough", "node/keeper.go",
			"lease.Counted(voters,", "lease.Counted(k.Settings.Names(),", 0, nil},
		{"while others begin to keep the lease, the word of those before is enough", "node/keeper.go",
			"		until = min(until, k.grantedBy(k.change.to))\n", "", 0, nil},
		{"while others begin to keep the lease, the longer of both counts", "node/keeper.go",
			"min(until, k.grantedBy(k.change.to))", "max(until, k.grantedBy(k.change.to))", 0, nil},
		{"taking the lease is not guarded by the key's revision", "node/keeper.go",
			"		r.Key = &key\n", "		_ = key\n", 0, nil},
		{"a change of who keeps the lease is not guarded by the key's revision", "decide/keeps.go",
			".because(why, detail).guarded(w)", ".because(why, detail)", 0, nil},
		{"a node stops receiving although its own vote lets the old primary serve", "reconcile/secondary.go",
			"case in.Now < in.Bound:", "case false:", 0, nil},
		{"the store takes up the lease when the next beat was due", "node/votes.go",
			"	kept.Renew = !k.ByVotes()\n", "", 0, nil},
		{"a server takes writes behind a gate that no timer shuts", "reconcile/primary.go",
			"	if in.Host.Gate != GateOpenLeased || in.Host.Unextended {", "	if in.Host.Gate == GateMissing {", 0, nil},
		{"a promotion goes on where it was although the server has restarted", "reconcile/primary.go",
			"Done[Promote] != r.Epoch,\n		srv.SemiSrc.Enabled != wait && (wait || srv.ReadOnly):", "Done[Promote] != r.Epoch:", 0,
			[]Edit{{"srv.State == cluster.ServerUp && q.Primary",
				"srv.State == cluster.ServerUp && in.Record.Phase != cluster.PhasePromoting && q.Primary"},
				{"	if (srv.SemiSrc.Enabled != want || srv.SemiSrc.Weak != \"\") && !(want && strange) {",
					"	if false && strange {"}}},
		{"a primary that restarts before its marker is acknowledged goes on", "reconcile/primary.go",
			"srv.State == cluster.ServerUp && q.Primary",
			"srv.State == cluster.ServerUp && in.Record.Phase != cluster.PhasePromoting && q.Primary", 0, nil},
		{"a candidate forgets its source before it has applied what it received", "reconcile/primary.go",
			"	case !srv.Executed.Contains(srv.Held()):", "	case false:", 0, nil},
		{"a primary that may have lost something gives the same numbers again", "reconcile/primary.go",
			"	if !CommitsWait(r, in.Settings) || r.Forced == r.Epoch {\n		return true\n	}\n	return slices",
			"	return false && slices", 0, nil},
		{"a primary whose server has restarted goes on if nobody acknowledges", "reconcile/primary.go",
			"srv.State == cluster.ServerUp && q.Primary == in.Self",
			"srv.State == cluster.ServerUp && len(q.Members) > 0 && q.Primary == in.Self", 0, nil},
		{"what a restarted primary dropped is not waited for", "decide/electing.go",
			"w.lostButHeldElsewhere(promised, now); n != \"\"",
			"w.lostButHeldElsewhere(promised, now); false && n != \"\"", 200, nil},
		{"the acknowledgement of the primary's own site is enough", "cluster/sites.go",
			"room := s.Acks - 1", "room := s.Acks", 60, nil},
		{"a host that still has the addresses lets readers in", "reconcile/reconcile.go",
			" && in.Host.Bound == 0", "", 0, nil},
		{"a primary that serves is promoted once more when nobody is left to acknowledge", "reconcile/primary.go",
			"srv.SemiSrc.Enabled != wait && (wait || srv.ReadOnly):", "srv.SemiSrc.Enabled != wait:", 0, nil},
		{"a former primary goes on keeping out whom it had cut off", "reconcile/secondary.go",
			"	if len(in.Host.Cut) > 0 {", "	if false {", 0, nil},

		{"a fence leaves the gate open", "../agent/executor/fence.go",
			"closing := h.timed(timeline.StepCloseGate, func() error { return h.Gate.Close(ctx) })", "var closing error", 0,
			nil},
		{"the others are told of a fence before the gate is shut", "../agent/executor/fence.go",
			"	h.Lease.Latch(epoch)", "	h.Fenced(epoch)\n	h.Lease.Latch(epoch)", 0, nil},
		{"whoever waits is answered before the gate is shut", "../agent/executor/fence.go",
			"	closing := h.timed(", "	if s, err := h.openSession(ctx); err == nil {\n		_ = s.SourceSemiSync(ctx, false, 0)\n	}\n	closing := h.timed(", 29, nil},
		{"a promise names what was held while the node still received", "../agent/executor/server.go",
			"	err := h.timed(timeline.StepBlock,", "	early, _ := h.Observe(ctx)\n	err := h.timed(timeline.StepBlock,", 0,
			[]Edit{{"		p.Received, p.Executed, p.Marker = held.Received, held.Executed, held.Marker\n",
				"		p.Received, p.Executed, p.Marker = early.Held(), early.Executed, held.Marker\n"}}},
		{"the final position is read while clients write", "../agent/executor/lastword.go",
			"	held := h.Time.Now()\n", "	held := h.Time.Now()\n	early, _ := h.Observe(ctx)\n", 59,
			[]Edit{{"	return final, nil", "	return early.Executed, nil"}}},
		{"a promise is given while the node still receives", "../agent/executor/server.go",
			"		held, err := session.StopReceiver(ctx)\n		p.Received",
			"		now, err := h.Observe(ctx)\n" +
				"		held := db.Held{Received: now.Held(), Executed: now.Executed}\n		p.Received", 0,
			[]Edit{{"	case server.Replica.Started || server.Replica.Receiver:", "	case false:"}}},
		{"a promise names what is applied, not what was received", "../agent/executor/server.go",
			"p.Received, p.Executed, p.Marker = held.Received,", "p.Received, p.Executed, p.Marker = held.Executed,", 0, nil},
		{"a final position is named although the server takes writes", "../agent/executor/lastword.go",
			"func() error { return session.SetReadOnly(ctx, true, limit.left()) }", "func() error { return nil }", 0,
			[]Edit{{"	if !server.ReadOnly {", "	if false {"}}},
		{"clients get through before the final position is read", "../agent/executor/lastword.go",
			"	if err := h.hold(ctx, false); err != nil {", "	if err := h.Gate.Resume(ctx); err != nil {", 0, nil},
		{"a planned switch keeps nobody waiting", "../agent/executor/lastword.go",
			"	if err := h.Gate.Hold(ctx, answers); err != nil", "	if err := error(nil); err != nil", 0, nil},
	}
}

// Story is the course of events (package sim, Tell) that shows this mistake; empty
// if random faults do.
func (m Mutant) Story() string {
	return map[string]string{
		"a restarted voter waits only for the newest lease":                                                "a voter that restarts and reads a shorter lease",
		"a change of keepers is forgotten when its repetition is refused":                                  "a change that is sent twice",
		"the renewals of a killed agent stay valid":                                                        "a shorter renewal of a killed agent",
		"a swap that ends a term is not guarded by the lease's revision":                                   "a renewal that the others have not seen",
		"fencing does not latch: a late renewal opens the gate again":                                      "an answer that comes after the fence",
		"the ack set shrinks before the rest has caught up":                                                "one leaves before the other has caught up",
		"a fact that was under way for long takes the place of a newer one":                                "an old word of one that has lost something",
		"that it is fenced counts although it renewed since":                                               "fenced, and serving again",
		"the word of an agent before the one that holds the lease counts":                                  "a word that comes too late",
		"a primary that restarts before its marker is acknowledged goes on":                                "a primary that restarts while it is promoted",
		"a candidate that stalls is not fenced":                                                            "a candidate that nobody hears of, lease in the store",
		"one who left the ack set may still acknowledge":                                                   "an old replica of a primary that comes back",
		"gaps in MariaDB's positions make a replica seem to be of an older term":                           "positions with gaps",
		"what a node sees of one whose gate shuts it out is evidence":                                      "gates that are still shut, lease in the store",
		"what one that fell silent has applied since its promise is not asked of the next primary":         "a promise of one that falls silent later",
		"a promise counts although the server died since":                                                  "a promise of one that falls silent",
		"a candidate forgets its source before it has applied what it received":                            "received and not applied",
		"what a restarted primary dropped is not waited for":                                               "what the restarted primary dropped",
		"a primary that may have lost something gives the same numbers again":                              "numbers given twice",
		"a primary whose server has restarted goes on if nobody acknowledges":                              "numbers given twice",
		"a replica that is not heard of while the store is silent counts as one that acknowledges no more": "a store that is away, and a replica that is not heard",
		"the store takes up the lease when the next beat was due":                                          "a store that keeps the lease again",
		"a primary that serves is promoted once more when nobody is left to acknowledge":                   "a switch that is taken back while nobody acknowledges",

		"a lagging replica discards what it alone acknowledged":                     "a backlog that one replica acknowledged",
		"a voter grants the lease while another one has it":                         "a lease that is granted as its term ends",
		"a voter grants a lease for less than it lasts":                             "a lease that is granted as its term ends",
		"a restarted agent forgets what the one before it has granted":              "a voter that restarts",
		"a voter grants before it has read the store":                               "a voter that restarts without the store",
		"what was over long ago frees a newer lease of the same host":               "a lease that was over long ago",
		"what is over frees the older leases of all hosts":                          "a candidate that gives up without a majority",
		"what is over frees whoever holds a lease":                                  "a candidate that gives up without a majority",
		"a node stops receiving although its own vote lets the old primary serve":   "a replica whose vote lets the old primary serve",
		"a voter takes an older lease after a newer one":                            "asks that arrive after the next term",
		"while others begin to keep the lease, the word of those before is enough":  "a change of keepers that the primary does not hear of",
		"while others begin to keep the lease, the longer of both counts":           "a change of keepers that the primary does not hear of",
		"a change of who keeps the lease is not guarded by the key's revision":      "a dead agent's change of keepers",
		"taking the lease is not guarded by the key's revision":                     "a dead agent's write of the key",
		"a majority of the holder's own list of nodes is enough":                    "a primary with a shorter list of nodes",
		"the lease goes to a store that has just come back":                         "a store that is back before the voters",
		"a lease that the holder counts for longer than others do ends too early":   "a longer lease than the others have, in the store",
		"a tail counts as the newest data because nobody has applied what is newer": "a tail beside what is newer and not applied",
		"a primary goes on after its server has restarted":                          "a primary that restarts while it is promoted",
		"others keep the lease before they know for how long the gate is open":      "keepers that are not asked",
		"a replica that was cut off before it had back what it lost waits for ever": "cut off on its way back",
		"a former primary goes on keeping out whom it had cut off":                  "cut off by a former primary",
		"a promise names what was held while the node still received":               "a machine that goes on while the others promise",
		"a majority of the data nodes is enough":                                    "half of the voters",
		"lag counts only what a replica has not received":                           "lag on every node",
		"a node measures lag by its own stored position":                            "lag on every node",
		"a candidate that applies a large transaction counts as stalled":            "a host is lost while replicas apply a large transaction",
	}[m.Name]
}
