package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

// RejoinPlan describes a rejoin that has been evaluated but not started.
type RejoinPlan struct {
	Node   cluster.NodeName     `json:"node"`
	Method cluster.RejoinMethod `json:"method,omitempty"`
	// Cause explains why the node can be repaired neither by replication nor by a rewind (undoing
	// its errant transactions). It is empty if one of these methods may work.
	Cause string `json:"cause,omitempty"`
	// Refused explains why the rejoin would be refused, and what to do instead. It is empty if the
	// rejoin would start.
	Refused string `json:"refused,omitempty"`
	// Donor is the node that a reclone copies from. DonorWhy explains the choice.
	Donor    cluster.NodeName `json:"donor,omitempty"`
	DonorWhy string           `json:"donor_why,omitempty"`
	// DoubtedSource is the donor, or the primary of a rewind, if it may lack rows that the node has.
	// Only an operator starts such a rejoin.
	DoubtedSource cluster.NodeName `json:"-"`
	// Warnings are shown to the operator before confirmation.
	Warnings []string `json:"warnings,omitempty"`
	// Refusal and WarningMessages are the translatable forms of Refused and Warnings.
	Refusal         *cluster.Message   `json:"refusal,omitempty"`
	WarningMessages []*cluster.Message `json:"warning_messages,omitempty"`
}

// IsWaitingForReport reports whether a rewind is refused because the report of the errant
// transactions is not complete yet.
func (p RejoinPlan) IsWaitingForReport() bool {
	return p.Refusal != nil && (p.Refusal.ID == "audit-in-progress" || p.Refusal.ID == "audit-outdated")
}

// NeedsBackup reports whether a reclone is refused because the server version cannot copy data.
func (p RejoinPlan) NeedsBackup() bool { return p.Refusal != nil && p.Refusal.ID == "no-clone-on-5.7" }

// PlanRejoin evaluates a rejoin request without starting it.
func PlanRejoin(w World, q cluster.Request, now cluster.Instant) RejoinPlan {
	p := evaluateRejoin(w, q, now)
	if p.DoubtedSource = w.findDoubtedSource(p); p.DoubtedSource != "" && p.Refusal == nil {
		p.WarningMessages = append(p.WarningMessages, cluster.NewMessage("source-is-doubted",
			"the data of %s is unverified or differs, so %s may have the only complete copy", p.DoubtedSource, p.Node))
	}
	p.Refused = p.Refusal.String()
	for _, m := range p.WarningMessages {
		p.Warnings = append(p.Warnings, m.Text)
	}
	return p
}

func evaluateRejoin(w World, q cluster.Request, now cluster.Instant) RejoinPlan {
	w = w.restrictToOneGTIDHistory(now)
	p := RejoinPlan{Node: q.Node, Method: q.Method, Cause: cmp.Or(w.whyRecloneRequired(q.Node), w.whyCannotCatchUpFromBinlog(q.Node, now))}
	if p.Refusal = w.whyRejoinRefused(q, now); p.Refusal != nil {
		return p
	}
	f := w.fact(q.Node)
	if p.Method == "" && p.Cause != "" {
		p.Method = cluster.RejoinReclone
	}
	if p.Method == "" {
		if f.Errant.IsZero() && f.Server.Replica.Broken {
			p.Refusal = cluster.NewMessage("rejoin-of-broken-replica", "replication on %s has stopped with an error: fix its cause (see `baton status`), or replace the data: baton rejoin %s --reclone", q.Node, q.Node)
			return p
		}
		if f.Errant.IsZero() {
			p.Refusal = cluster.NewMessage("rejoin-not-needed", "%s has no errant transactions: it resumes replication automatically once its server runs. To replace its data anyway: baton rejoin %s --reclone", q.Node, q.Node)
			return p
		}
		p.Method = w.configuredRejoinMethod(f)
	}

	switch p.Method {
	case cluster.RejoinHold:
	case cluster.RejoinRewind:
		p.Refusal = w.whyRewindRefused(q, f, now)
		if !f.Errant.IsZero() {
			p.WarningMessages = append(p.WarningMessages, cluster.NewMessage("rewind-undoes", "it has %s", f.ErrantReport))
		}
	case cluster.RejoinAsIs:
		w.checkRejoinAsIsRequest(&p)
	case cluster.RejoinReclone:
		w.planReclone(q, now, &p)
	default:
		p.Refusal = cluster.NewMessage("unknown-rejoin-method", "unknown rejoin method %q: use rewind, reclone or hold", p.Method)
	}

	return p
}

// whyRejoinRefused returns a reason that prevents every method of rejoining the node now, or nil if
// there is none.
func (w World) whyRejoinRefused(q cluster.Request, now cluster.Instant) *cluster.Message {
	r := w.Record
	n, ok := w.Settings.Node(q.Node)
	toElect := r.Phase == cluster.PhaseElecting && q.Method == cluster.RejoinRewind // a rewind is allowed during an election, which may need this node's data
	switch {
	case !ok || n.Role != cluster.DataRole:
		return cluster.NewMessage("unknown-data-node", "%q is not a data node of this cluster; the data nodes are %s", q.Node, formatNames(w.Settings.DataNodes()))
	case q.Node == r.Primary:
		return cluster.NewMessage("rejoin-of-primary", "%s is the primary and cannot rejoin: move the primary role first (baton switchover)", q.Node)
	case q.Method == cluster.RejoinHold:
		return nil // a node can always be put on hold
	case r.Phase == cluster.PhaseElecting && !toElect:
		return cluster.NewMessage("rejoin-during-election", "a primary is being elected (epoch %d): wait for it to end. If no node can take over, baton rejoin NODE --rewind makes a held server eligible, and baton failover --force decides the election", r.Epoch)
	case r.Phase != cluster.PhaseSteady && !toElect && !w.mayRewindToUnblockPromotion(q):
		return cluster.NewMessage("rejoin-during-switch", "a failover or switchover is in progress (%s at epoch %d): wait for it to end", r.Phase, r.Epoch)
	case r.Rejoin != nil && !r.Rejoin.IsLocalWorkFinished(w.fact(r.Rejoin.Node)),
		r.Rejoin != nil && r.Rejoin.Node != q.Node && !toElect && w.isAwaitingFirstTransaction(r.Rejoin.Node, now):
		return cluster.NewMessage("rejoin-in-progress", "only one rejoin at a time is allowed, and the %s is in progress. Wait for it to end (baton status), or cancel it (baton rejoin %s --hold)", r.Rejoin, r.Rejoin.Node)
	case r.Paused != nil:
		return cluster.NewMessage("rejoin-while-paused", "the cluster is paused, so the node would not resume replication: run baton resume first")
	case r.MaintenanceOf(q.Node) != nil:
		return cluster.NewMessage("rejoin-in-maintenance", "%s is in maintenance: run baton maintenance %s off first", q.Node, q.Node)
	case !w.isFactFresh(q.Node, now, w.maxFactAge()):
		return cluster.NewMessage("rejoin-needs-agent", "the agent of %s does not respond, and it must perform the rejoin: start it (systemctl start baton)",
			q.Node)
	case w.isObserveOnly(q.Node):
		return cluster.NewMessage("rejoin-observes", "the agent of %s only observes: set mode: active in its configuration file and restart it", q.Node)
	case w.describeBlockingChannels(q.Node) != nil:
		return w.describeBlockingChannels(q.Node)
	case !toElect && w.fact(r.Primary).ServingEpoch != r.Epoch:
		return cluster.NewMessage("rejoin-needs-primary", "%s does not serve now, so there is no primary to replicate from: see `baton status`", r.Primary)
	}

	return nil
}

// configuredRejoinMethod returns the rejoin method that the configuration selects for a diverged
// server.
func (w World) configuredRejoinMethod(f cluster.Fact) cluster.RejoinMethod {
	if w.shouldRecloneInsteadOfRewind(f) {
		return cluster.RejoinReclone
	}
	if f.ErrantReport.NoDataChanged && f.ErrantReport.Undoable {
		return cluster.RejoinRewind // the errant transactions changed no data, so there is nothing to lose or review
	}
	if w.Settings.Rejoin.Unacknowledged == cluster.RejoinRewind && f.ErrantReport.Undoable && (w.hasOnlyOwnProbeWrites(f) || w.isUnacknowledgedAtOrigin(f.Errant)) {
		return cluster.RejoinRewind
	}
	if f.ErrantReport.Unacknowledged {
		return cmp.Or(w.Settings.Rejoin.Unacknowledged, cluster.RejoinHold)
	}
	return cmp.Or(w.Settings.Rejoin.Acknowledged, cluster.RejoinHold)
}

// hasOnlyOwnProbeWrites reports whether the errant transactions are only what the node's agent wrote
// as a primary. After `baton recover`, the operator chooses the method even for those.
func (w World) hasOnlyOwnProbeWrites(f cluster.Fact) bool {
	return f.ErrantReport.BatonOnly && f.Commits.Covers(f.Errant) && f.Commits.Epoch.Generation() == w.Record.Epoch.Generation()
}

// whyRewindRefused returns why a node's errant transactions cannot be rewound. It returns nil if
// they can, or if the rewind has already started.
func (w World) whyRewindRefused(q cluster.Request, f cluster.Fact, now cluster.Instant) *cluster.Message {
	remedy := cluster.NewMessage("remedy-reclone", "reclone %s instead: baton rejoin %s --reclone", q.Node, q.Node)
	if flavor.IsMySQL57(f.Server.Version) {
		remedy = cluster.NewMessage("remedy-restore", "restore %s from a backup of the primary instead (docs/start/mysql-5.7.md)", q.Node)
	}
	switch {
	case w.whyRecloneRequired(q.Node) != "":
		return cluster.NewMessage("rewind-unsafe", "a rewind could delete rows that the primary has, because %s. So %s", w.whyRecloneRequired(q.Node), remedy)
	case f.Errant.IsZero() && f.HoldReason == "":
		return cluster.NewMessage("rewind-not-needed", "%s has no errant transactions, so there is nothing to undo", q.Node)
	case f.Errant.IsZero():
		return nil
	case f.ErrantReport.ReportPath == "" && f.ErrantReport.UndoObstacle == "":
		return cluster.NewMessage("audit-in-progress", "its agent is still auditing the transactions %s: try again in a moment", f.Errant)
	case !w.writesSinceLastErrantCheck(q.Node).IsZero():
		return cluster.NewMessage("audit-outdated", "%s was written on %s after its last audit: stop the writes there, and try again in a few seconds",
			w.writesSinceLastErrantCheck(q.Node), q.Node)
	case !f.ErrantReport.Undoable:
		return cluster.NewMessage("rewind-impossible", "the errant transactions cannot be undone: %s. So %s", f.ErrantReport.UndoObstacle, remedy)
	}
	return w.whyGTIDsCannotBeReused(q.Node, remedy, now)
}

// isPrimaryUsableByReplicas reports whether the primary has not failed, and every other running data
// node can connect to it. A problem that only clients or witnesses have must not delay an automatic
// rejoin, because the rejoined node may be the only one that can take over. The probes of a diverged
// node do not count: the firewall rules from its last vote may block them until it replicates again.
func (w World) isPrimaryUsableByReplicas(now cluster.Instant) bool {
	p := w.Record.Primary
	if w.fact(p).Server.State != cluster.ServerUp || detectPrimaryFailure(w, now).why != cluster.NoReason || w.isOverloaded(p, now) {
		return false
	}
	connecting := w.nodesThatConnectTo(p, now)
	return !slices.ContainsFunc(w.Settings.DataNodesExcept(p), func(n cluster.NodeName) bool {
		return w.isAlive(n, now) && w.fact(n).Errant.IsZero() && !slices.Contains(connecting, n)
	})
}

// startAutomaticRejoin starts the rejoin of a diverged node according to the configured policy. If
// a node's automatic rejoin has failed, the operator must decide what to do with the node.
func startAutomaticRejoin(w World, now cluster.Instant) Outcome {
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		copied := n != w.Record.Primary && w.Record.RecloneReason(f.Server) != "" &&
			w.Settings.Rejoin.Unacknowledged == cluster.RejoinReclone
		if f.Errant.IsZero() && !copied || !f.Errant.IsZero() && f.ErrantReport.ReportPath == "" || slices.Contains(w.Record.HeldNodes, n) {
			continue
		}
		if w.whyRecloneRequired(n) != "" {
			continue // the data of n may be the only good copy: the operator decides
		}
		if len(f.Server.Channels) > 0 {
			continue // a rewind would invalidate the position of the server's extra replication channel; a reclone would remove it
		}
		q := cluster.Request{ID: fmt.Sprintf("policy-%d-%s", w.RecordRev, n), Kind: cluster.RequestRejoin, Node: n}
		p, why := PlanRejoin(w, q, now), "according to the rejoin policy"
		if p.Method == cluster.RejoinHold && w.shouldRewindToGetCandidate(n) {
			q.Method = cluster.RejoinRewind
			p, why = PlanRejoin(w, q, now), "because no other node could take over"
		}
		if p.Refusal != nil || p.Method == cluster.RejoinHold {
			continue
		}
		if p.DoubtedSource != "" || p.Method == cluster.RejoinRewind && f.ErrantReport.RewindRefused {
			continue
		}
		next := w.beginRejoin(w.Record, cluster.Rejoin{ID: q.ID, Node: n, Method: p.Method, Donor: p.Donor})
		return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.RejoinBegan,
			next.Rejoin.String()+", "+why)
	}
	return Outcome{}
}

// shouldRewindToGetCandidate reports whether to undo the errant transactions of n so that the
// cluster has a failover candidate again. That is the case if every possible candidate has
// diverged, and the transactions were written directly on n while it was a replica. A report keeps
// a copy of the transactions. Transactions that clients may have written while n was the primary
// are left for the operator to review.
func (w World) shouldRewindToGetCandidate(n cluster.NodeName) bool {
	r := w.Record
	node, _ := w.Settings.Node(n)
	lossless := w.Settings.Durability == cluster.Lossless && r.ForcedEpoch == 0 && w.fact(n).ErrantReport.WrittenAsReplica
	return lossless && !node.NeverPromote && n != r.Previous && w.wroteAllErrantTransactions(n) && !slices.ContainsFunc(w.Settings.Nodes, func(o cluster.Node) bool {
		return o.Role == cluster.DataRole && !o.NeverPromote && o.Name != n && o.Name != r.Primary &&
			w.fact(o.Name).Errant.IsZero() && w.fact(o.Name).HoldReason == ""
	})
}

// planReclone chooses the donor, and checks that enough copies of the data remain during the
// reclone.
func (w World) planReclone(q cluster.Request, now cluster.Instant, p *RejoinPlan) {
	f := w.fact(q.Node)
	if flavor.IsMySQL57(f.Server.Version) || flavor.IsMySQL57(w.fact(w.Record.Primary).Server.Version) {
		p.Refusal = cluster.NewMessage("no-clone-on-5.7", flavor.NoCloneOnMySQL57)
		return
	}
	if why := f.Isolation.WhyCannotCopyData(q.Node); why != "" {
		p.Refusal = cluster.NewMessage("data-inaccessible", "%s", why)
		return
	}
	if p.Donor, p.DonorWhy, p.Refusal = w.chooseDonor(q, now); p.Refusal != nil {
		return
	}
	if !f.Errant.IsZero() {
		p.WarningMessages = append(p.WarningMessages, cluster.NewMessage("reclone-leaves-errant",
			"%s has transactions that the primary does not have: %s; they will remain only in its old data", q.Node, f.Errant))
		if q.Drop {
			p.Refusal = cluster.NewMessage("drop-loses-errant", "the old data of %s has transactions that no other node has (%s): keep it (omit --drop-old) until you have reviewed them", q.Node, f.Errant)
			return
		}
	}
	if q.Drop && f.RefusedBySource {
		p.Refusal = cluster.NewMessage("drop-may-lose-errant", "the old data of %s may have transactions that no other node has (error 1236): omit --drop-old", q.Node)
		return
	}

	if w.whyRecloneRequired(q.Node) != "" {
		p.WarningMessages = append(p.WarningMessages, cluster.NewMessage("reclone-replaces-history",
			"the data of %s becomes the cluster's: if it was restored from a dump, newer rows are only in the old data of %s",
			w.Record.Primary, q.Node))
	}

	acks := w.Record.CurrentAckQuorum().Members
	waitSetting, relaxedSetting := w.Settings.DescribeSettingThatBlocksCommits()
	if w.Record.HasOutdatedGTIDHistory(q.Node) && p.Donor == w.Record.Primary && len(acks) == 0 &&
		w.Settings.Durability == cluster.Lossless && w.Settings.WaitsOnEmptyAckSet() {
		p.Refusal = cluster.NewMessage("donor-commits-wait", "commits on %s wait for a replica (%s), and such a server cannot be copied: "+
			"set %s until the repair is complete", p.Donor, waitSetting, relaxedSetting)
		return
	}
	if w.Settings.Durability == cluster.Lossless && slices.Contains(acks, q.Node) &&
		len(acks) == 1 && !w.hasReplacementAckReplicaAtSite(q.Node, now) {
		if w.Settings.WaitsOnEmptyAckSet() {
			p.Refusal = cluster.NewMessage("reclone-blocks-commits", "%s is the only acknowledging replica, and commits wait for it (%s): restore another replica first, "+
				"or set %s until the reclone is complete", q.Node, waitSetting, relaxedSetting)
			return
		}
		alone := cluster.NewMessage("reclone-leaves-one-copy", "%s is the only acknowledging replica: until it has rejoined, %s has the only copy of the newest writes", q.Node, w.Record.Primary)
		if !q.Force {
			p.Refusal = cluster.NewMessage("reclone-needs-force", "%s; restore another replica first, or use --force", alone)
			return
		}
		p.WarningMessages = append(p.WarningMessages, alone)
	}

	if p.Donor == w.Record.Primary {
		p.WarningMessages = append(p.WarningMessages, cluster.NewMessage("donor-is-primary",
			"%s is the primary: copying all of its data uses its disk and network bandwidth", p.Donor))
	}
}

// chooseDonor chooses the node that a reclone copies from. It prefers verified data, then a replica to the primary,
// which must serve clients. Among replicas it prefers the one with the least lag, then one that is
// never promoted, then one outside the ack set, then one at the same site. The name breaks ties.
func (w World) chooseDonor(q cluster.Request, now cluster.Instant) (donor cluster.NodeName, choiceReason string, refusal *cluster.Message) {
	r := w.Record
	whyUnfit := func(n cluster.NodeName) string {
		f := w.fact(n)
		node, _ := w.Settings.Node(n)
		switch {
		case n == q.Node:
			return "it is the target of the reclone"
		case node.Role != cluster.DataRole:
			return "it is not a data node"
		case !w.isAlive(n, now):
			return "its server or its agent is not healthy"
		case n != r.Primary && !w.isHealthyReplica(n, now):
			return fmt.Sprintf("it does not replicate from %s", r.Primary)
		case w.isObserveOnly(n):
			return "its agent only observes"
		case f.Isolation.Data != "" && f.Server.Flavor != flavor.MySQL: // a MySQL server sends its data itself
			return f.Isolation.Data
		case f.HoldReason != "" || !f.Errant.IsZero():
			return "it is on hold or has errant transactions"
		case f.DescribeDataDifference() != "" && n != r.Primary:
			return "its data differs (data-differs)"
		case f.DescribeDataDifference() != "" && n != q.To: // the target may have the only correct copy
			return "its data differs (data-differs), so it must be named with --from"
		case n == r.Primary:
		case len(f.Server.Filters) > 0 && (n != q.To || !slices.Equal(f.Server.Filters, w.fact(q.Node).Server.Filters)):
			return fmt.Sprintf("a filter may have left its data incomplete (%s)", strings.Join(f.Server.Filters, ", "))
		case w.rankDonorLag(n) > 0 && !f.Server.Executed.Contains(w.fact(r.Primary).Server.Purged):
			return fmt.Sprintf("it has not applied transactions that %s has purged, so its copy could not catch up", r.Primary)
		}
		return ""
	}

	if q.To != "" {
		if _, ok := w.Settings.Node(q.To); !ok {
			return "", "", cluster.NewMessage("unknown-donor", "%q is not a node of this cluster; the data nodes are %s", q.To, formatNames(w.Settings.DataNodes()))
		}
		if not := whyUnfit(q.To); not != "" {
			return "", "", cluster.NewMessage("donor-unfit", "%s cannot be the donor: %s. Omit --from, or name another node", q.To, not)
		}
		return q.To, "it was requested", nil
	}

	var able []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		if whyUnfit(n) == "" {
			able = append(able, n)
		}
	}

	if len(able) == 0 {
		return "", "", cluster.NewMessage("no-donor", "no node can be the donor: %s", describeRejectedDonors(w.Settings.DataNodes(), whyUnfit))
	}
	self, _ := w.Settings.Node(q.Node)
	cost := func(n cluster.NodeName) [6]int {
		node, _ := w.Settings.Node(n)
		return [6]int{boolToInt(w.fact(n).Verification.WasFiltered), boolToInt(n == r.Primary), w.rankDonorLag(n), boolToInt(!node.NeverPromote),
			boolToInt(slices.Contains(r.CurrentAckQuorum().Members, n)), boolToInt(node.Site != self.Site)}
	}

	best := slices.MinFunc(able, func(a, b cluster.NodeName) int {
		x, y := cost(a), cost(b)
		return cmp.Or(slices.Compare(x[:], y[:]), cmp.Compare(a, b))
	})
	c := cost(best)
	switch {
	case c[0] == 0 && slices.ContainsFunc(able, func(n cluster.NodeName) bool { return n != r.Primary && cost(n)[0] == 1 }):
		choiceReason = "the data of another replica is unverified"
	case c[1] == 1:
		choiceReason = "it is the primary, and no replica is suitable: " + describeRejectedDonors(w.Settings.DataNodes(), whyUnfit)
	case slices.ContainsFunc(able, func(n cluster.NodeName) bool { return w.rankDonorLag(n) > c[2] }):
		choiceReason = "the replica with the least lag"
	case c[3] == 0:
		choiceReason = "a replica that is never promoted"
	case c[4] == 0:
		choiceReason = "an asynchronous replica"
	default:
		choiceReason = "a replica"
	}

	return best, choiceReason, nil
}

// donorLagStep is the unit in which the lags of donors are compared, so that normal jitter does not
// change the choice.
const donorLagStep = 2 * time.Second

func (w World) rankDonorLag(n cluster.NodeName) int { return int(w.Lags[n].Time / donorLagStep) }

func describeRejectedDonors(nodes []cluster.NodeName, whyUnfit func(cluster.NodeName) string) string {
	var text string
	for _, n := range nodes {
		if not := whyUnfit(n); not != "" {
			if text != "" {
				text += "; "
			}
			text += string(n) + ": " + not
		}
	}
	return text
}

func boolToInt(is bool) int {
	if is {
		return 1
	}
	return 0
}

// handleRejoinRequest starts the requested rejoin, or refuses the request.
func handleRejoinRequest(w World, q cluster.Request, now cluster.Instant) Outcome {
	p := PlanRejoin(w, q, now)
	if p.Refusal != nil {
		return refuseRequest(q, p.Refusal)
	}
	next := w.Record
	next.HeldNodes = slices.DeleteFunc(slices.Clone(next.HeldNodes), func(n cluster.NodeName) bool { return n == q.Node })
	if p.Method == cluster.RejoinHold {
		return markRequestDone(q, putNodeOnHold(next, q))
	}
	next = w.beginRejoin(next, cluster.Rejoin{ID: q.ID, Node: q.Node, Method: p.Method, Donor: p.Donor, Drop: q.Drop, By: q.By, At: q.At})
	return markRequestDone(q, replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.RejoinBegan, next.Rejoin.String()))
}

// beginRejoin returns next with j in progress. It keeps the result of another node's rejoin, because
// a command may still wait for it. That includes a rejoin that j replaces, whose node has finished
// its work but does not replicate yet.
func (w World) beginRejoin(next cluster.Record, j cluster.Rejoin) cluster.Record {
	if old := next.Rejoin; old != nil && old.IsLocalWorkFinished(w.fact(old.Node)) {
		next = endRejoin(next, w.checkedRejoinResult(*old))
		next.Rejoined.EndedEarly = true
	}
	if done := next.Rejoined; done != nil && done.Node == j.Node {
		next.Rejoined = nil
	}
	next.Rejoin = &j
	return next
}

// putNodeOnHold keeps a node from replicating and from being promoted until the operator acts. It
// cancels the node's rejoin if one is in progress.
func putNodeOnHold(next cluster.Record, q cluster.Request) Outcome {
	detail := fmt.Sprintf("%s is held, requested by %s", q.Node, q.By)
	if j := next.RejoinOf(q.Node); j != nil {
		next = endRejoin(next, cluster.RejoinResult{Failed: "canceled by " + q.By})
		detail += "; its " + string(j.Method) + " is canceled"
	} else {
		next.Rejoined = &cluster.FinishedRejoin{ID: q.ID, Node: q.Node, Method: cluster.RejoinHold}
	}
	next.HeldNodes = append(next.HeldNodes, q.Node)
	slices.Sort(next.HeldNodes)
	return replaceRecord(next, next.Reason, next.Detail).withReason(cluster.RejoinOnHold, detail)
}

// isRejoining reports whether a rejoin may still replace or rewind the data of n. The result is
// false once that work is done, because n may then need to join the ack set to recover its own lost
// transactions.
func (w World) isRejoining(n cluster.NodeName) bool {
	j := w.Record.RejoinOf(n)
	return j != nil && !j.IsLocalWorkFinished(w.fact(n))
}

// endRejoinOfNewPrimary ends the rejoin of the node that becomes primary. A restarted agent does
// not know that it has finished a rejoin. So if the rejoin stayed in the cluster record, it could
// run again when the node is no longer the primary. It would then undo clients' writes without the
// operator's approval.
func (w World) endRejoinOfNewPrimary(next cluster.Record) cluster.Record {
	j := next.RejoinOf(next.Primary)
	if j == nil {
		return next
	}
	res := cluster.RejoinResult{Detail: "it became the primary, so its data is now the cluster's data"}
	if f := w.fact(j.Node); j.IsLocalWorkFinished(f) {
		res = *f.RejoinResult
	}
	return endRejoin(next, res)
}

// endRejoin returns next with a result in place of the rejoin in progress.
func endRejoin(next cluster.Record, res cluster.RejoinResult) cluster.Record {
	j := next.Rejoin
	next.Rejoin, next.Rejoined = nil, &cluster.FinishedRejoin{ID: j.ID, Node: j.Node, Method: j.Method, Failed: res.Failed, Detail: res.Detail}
	return next
}

// checkedRejoinResult returns the result that the node of j has reported, or a failure if the node's
// state shows that it is not repaired.
func (w World) checkedRejoinResult(j cluster.Rejoin) cluster.RejoinResult {
	f := w.fact(j.Node)
	res := *f.RejoinResult
	if res.Failed == "" && j.Method == cluster.RejoinRewind && !f.Errant.IsZero() {
		// The rewind left errant transactions: a stopped applier had kept them in the relay log, or
		// a client has written to the server again.
		res.Failed = fmt.Sprintf("it has further errant transactions (%s). Review them with `baton lost` on %[2]s, then run `baton rejoin %[2]s` again", f.Errant, j.Node)
	}
	return res
}

// finishRejoin ends a rejoin once its node replicates from the primary or reports a failure.
func finishRejoin(w World, now cluster.Instant) Outcome {
	j := w.Record.Rejoin
	if j == nil || !j.IsLocalWorkFinished(w.fact(j.Node)) {
		return Outcome{}
	}
	res := w.checkedRejoinResult(*j)
	isReplicating := w.isHealthyReplica(j.Node, now) && !w.isAwaitingFirstTransaction(j.Node, now)
	if res.Failed == "" && !isReplicating && j.Node != w.Record.Primary {
		why := cmp.Or(w.Record.RecloneReason(w.fact(j.Node).Server), describePersistentRefusal(w.fact(j.Node)))
		if why == "" {
			return Outcome{}
		}
		res.Failed = fmt.Sprintf("it cannot replicate: %s. Reclone it: baton rejoin %s --reclone", why, j.Node)
	}

	next := endRejoin(w.Record, res)
	why, detail := cluster.RejoinEnded, fmt.Sprintf("%s has rejoined (%s)", j.Node, j.Method)
	if res.Failed != "" {
		why, detail = cluster.RejoinFailed, fmt.Sprintf("%s: %s", j, res.Failed)
		if w.shouldHoldAfterFailure(*j, now) && !slices.Contains(next.HeldNodes, j.Node) {
			next.HeldNodes = append(slices.Clone(next.HeldNodes), j.Node)
			slices.Sort(next.HeldNodes)
		}
	}
	return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(why, detail)
}

// mayRewindToUnblockPromotion reports whether q is a rewind that a promotion may be waiting for. With
// durability.alone: wait, the epoch marker needs a replica, and the diverged node may be the only one.
func (w World) mayRewindToUnblockPromotion(q cluster.Request) bool {
	r, f := w.Record, w.fact(q.Node)
	isBlocked := r.Phase == cluster.PhasePromoting && w.Settings.WaitsOnEmptyAckSet() && w.fact(r.Primary).MarkerAckedEpoch != r.Epoch
	return isBlocked && !f.Errant.IsZero() && cmp.Or(q.Method, w.configuredRejoinMethod(f)) == cluster.RejoinRewind
}
