package candidate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// rejections maps each rejected node to the reason for its rejection.
type rejections map[cluster.NodeName]cluster.Reason

type choiceSummary struct {
	Winner   cluster.NodeName
	Required string
	Source   cluster.NodeName
	Decided  cluster.Reason
	Passed   rejections
}

func summarizeChoice(c Choice) choiceSummary {
	o := choiceSummary{c.Winner, c.Required.String(), c.Source, c.DecidedBy, rejections{}}
	for _, p := range c.Rejected {
		o.Passed[p.Node] = p.Reason
	}
	return o
}

func checkChoice(t *testing.T, e Election, want choiceSummary) {
	t.Helper()
	c, ok := ChoosePrimary(e)
	if diff := cmp.Diff(want, summarizeChoice(c)); diff != "" {
		t.Errorf("(-want +got)\n%s\n%s", diff, c.DescribeRejections())
	}
	if ok != (c.Winner != "") {
		t.Errorf("ok is %t with winner %q", ok, c.Winner)
	}
	for _, p := range c.Rejected {
		if p.Reason == "" || p.Detail == "" {
			t.Errorf("%s was rejected without a reason or detail: %+v", p.Node, p)
		}
	}
}

func TestChoosePrimary_RejectsIneligibleNodes(t *testing.T) {
	ok := newTestReplica("db3", "0-1-100")
	// Each of these nodes would win by name if it were eligible.
	for name, tt := range map[string]struct {
		other Replica
		why   cluster.Reason
	}{
		"a node marked never":              {newTestReplica("db2", "0-1-100", neverPromote), cluster.RejectedNeverPromote},
		"a node whose agent only observes": {newTestReplica("db2", "0-1-100", observeOnly), cluster.RejectedObserveOnly},
		"a node in maintenance": {
			newTestReplica("db2", "0-1-100", func(r *Replica) { r.Maintenance = "put in maintenance by ann" }), cluster.RejectedMaintenance},
		"a node that has not promised": {newTestReplica("db2", "0-1-100", withoutPromise), cluster.RejectedNoPromise},
		"a node with errant transactions": {
			newTestReplica("db2", "0-1-100,0-2-7", withErrant("0-2-7")), cluster.RejectedDiverged},
		"a node without binary log":              {newTestReplica("db2", "0-1-100", noBinLog), cluster.RejectedNoBinLog},
		"a node without log_slave_updates":       {newTestReplica("db2", "0-1-100", noLogUpdates), cluster.RejectedNoBinLog},
		"a node with data from an earlier epoch": {newTestReplica("db2", "0-1-90", withMarker(previousEpoch-1)), cluster.RejectedOldEpoch},
		"a node too new for the others to replicate from": {
			newTestReplica("db2", "0-1-100", withVersion("11.4.2-MariaDB")), cluster.RejectedNewerServer},
		"a node without the client network":             {newTestReplica("db2", "0-1-100", networkDown), cluster.RejectedNetworkLost},
		"a node that failed in this failover":           {newTestReplica("db2", "0-1-100", failedBefore), cluster.RejectedFailedBefore},
		"a node whose server stopped after it promised": {newTestReplica("db2", "0-1-100", serverStopped), cluster.RejectedServerDown},
		"a node whose server restarted since it promised": {
			newTestReplica("db2", "0-1-100", restartedWith("0-1-100")), cluster.RejectedRestarted},
		"a node whose agent does not respond": {newTestReplica("db2", "0-1-100", agentUnresponsive), cluster.RejectedServerDown},
		"a held node":                         {newTestReplica("db2", "0-1-100", heldForOperator), cluster.RejectedOnHold},
		"a node with several faults, of which never is reported first,": {newTestReplica("db2", "0-1-90", serverStopped, heldForOperator, neverPromote), cluster.RejectedNeverPromote},
	} {
		t.Run(name+" is rejected", func(t *testing.T) {
			checkChoice(t, electionAmong(tt.other, ok), choiceSummary{"db3", "0-1-100", "", cluster.OnlyCandidate, rejections{"db2": tt.why}})
		})
	}
}

func TestChoosePrimary_RanksEligibleNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"a tie is broken by name": {
			electionAmong(newTestReplica("db3", "0-1-100"), newTestReplica("db2", "0-1-100")),
			choiceSummary{"db2", "0-1-100", "", cluster.RejectedByNameOrder, rejections{"db3": cluster.RejectedByNameOrder}}},
		"a smaller backlog outranks the name": {
			electionAmong(newTestReplica("db2", "0-1-100", withApplied("0-1-90")), newTestReplica("db3", "0-1-100", withApplied("0-1-95"))),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedLargerBacklog, rejections{"db2": cluster.RejectedLargerBacklog}}},
		"a complete node outranks one that must fetch": {
			electionAmong(newTestReplica("db2", "0-1-99"), newTestReplica("db3", "0-1-100", withApplied("0-1-10"))),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedIncomplete, rejections{"db2": cluster.RejectedIncomplete}}},
		"the preferred node fetches its missing transactions": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-90", withPreference(1))),
			choiceSummary{"db3", "0-1-100", "db2", cluster.RejectedLessPreferred, rejections{"db2": cluster.RejectedLessPreferred}}},
		"the higher preference wins": {
			electionAmong(newTestReplica("db2", "0-1-100", withPreference(1)), newTestReplica("db3", "0-1-100", withPreference(2)), newTestReplica("db4", "0-1-100")),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedLessPreferred,
				rejections{"db2": cluster.RejectedLessPreferred, "db4": cluster.RejectedLessPreferred}}},
		"the old primary's site outranks preference and site order": {
			electionAmong(newTestReplica("db2", "0-1-100", atSite("a"), withPreference(9)), newTestReplica("db3", "0-1-100", atSite("b"))).withSites("b", "a", "b"),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedFartherSite, rejections{"db2": cluster.RejectedFartherSite}}},
		"other sites rank in their configured order": {
			electionAmong(newTestReplica("db2", "0-1-100", atSite("cloud")), newTestReplica("db3", "0-1-100", atSite("c")),
				newTestReplica("db4", "0-1-100", atSite("b"))).withSites("a", "a", "b", "c", "cloud"),
			choiceSummary{"db4", "0-1-100", "", cluster.RejectedFartherSite, rejections{"db2": cluster.RejectedFartherSite, "db3": cluster.RejectedFartherSite}}},
		"an unlisted site ranks last": {
			electionAmong(newTestReplica("db2", "0-1-100", atSite("x")), newTestReplica("db3", "0-1-100", atSite("c"))).withSites("a", "b", "c"),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedFartherSite, rejections{"db2": cluster.RejectedFartherSite}}},
		"each rejected node has its own reason": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", atSite("b")),
				newTestReplica("db4", "0-1-100", withPreference(-1)), newTestReplica("db5", "0-1-50")),
			choiceSummary{"db2", "0-1-100", "", cluster.RejectedIncomplete, rejections{
				"db3": cluster.RejectedFartherSite, "db4": cluster.RejectedLessPreferred, "db5": cluster.RejectedIncomplete}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_RequiresAcknowledgedWrites(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"received transactions are required even if not applied": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", withApplied("0-1-50"))),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedIncomplete, rejections{"db2": cluster.RejectedIncomplete}}},
		"after a restart only applied transactions are required": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", withApplied("0-1-50"), restartedWith("0-1-60"))),
			choiceSummary{"db2", "0-1-90", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedRestarted}}},
		"applied transactions of a restarted server are required": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", restartedWith("0-1-95"))),
			choiceSummary{"", "0-1-95", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedIncomplete, "db3": cluster.RejectedRestarted}}},
		"applied transactions of a stopped server are required": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", withApplied("0-1-95"), serverStopped)),
			choiceSummary{"", "0-1-95", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedIncomplete, "db3": cluster.RejectedServerDown}}},
		"transactions that an unresponsive node applied after its promise are required": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", agentUnresponsive,
				func(r *Replica) { r.Promise.Executed = gtid.MustParse("0-1-90") })).withAckQuorum(1, "db2", "db3"),
			choiceSummary{"", "0-1-100", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedIncomplete, "db3": cluster.RejectedServerDown}}},
		"a stopped server is not needed if the others satisfy the quorum": {
			electionAmong(newTestReplica("db1", "0-1-120", serverStopped), newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100")).withAckQuorum(1, "db2", "db3"),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedIncomplete,
				rejections{"db1": cluster.RejectedServerDown, "db2": cluster.RejectedIncomplete}}},
		"a lost host is not needed if the others satisfy the quorum": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100"), newTestReplica("db4", "0-1-120", agentUnresponsive)).withAckQuorum(2, "db2", "db3", "db4"),
			choiceSummary{"db3", "0-1-100", "", cluster.RejectedIncomplete,
				rejections{"db2": cluster.RejectedIncomplete, "db4": cluster.RejectedServerDown}}},
		"a returned primary is treated like any other node": {
			electionAmong(newTestReplica("db1", "0-1-120"), newTestReplica("db2", "0-1-90", withPreference(1)), newTestReplica("db3", "0-1-100")).withAckQuorum(1, "db2", "db3"),
			choiceSummary{"db2", "0-1-120", "db1", cluster.RejectedLessPreferred,
				rejections{"db1": cluster.RejectedLessPreferred, "db3": cluster.RejectedLessPreferred}}},
		"a node marked never can be the source": {
			electionAmong(newTestReplica("db2", "0-1-100", neverPromote), newTestReplica("db3", "0-1-90")),
			choiceSummary{"db3", "0-1-100", "db2", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedNeverPromote}}},
		"a node without a binary log cannot be the source": {
			electionAmong(newTestReplica("db2", "0-1-100", noBinLog), newTestReplica("db3", "0-1-90")),
			choiceSummary{"", "0-1-100", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedNoBinLog, "db3": cluster.RejectedIncomplete}}},
		"a node of a newer series cannot be the source": {
			electionAmong(newTestReplica("db2", "0-1-100", withVersion("11.4.2")), newTestReplica("db3", "0-1-90")),
			choiceSummary{"db2", "0-1-100", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedIncomplete}}},
		"errant transactions are not required": {
			electionAmong(newTestReplica("db2", "0-1-100,0-2-7", withErrant("0-2-7")), newTestReplica("db3", "0-1-100")).withAckQuorum(1, "db2", "db3"),
			choiceSummary{"db3", "0-1-100", "", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedDiverged}}},
		"the primary's transactions on a diverged node are required if the quorum needs it": {
			electionAmong(newTestReplica("db2", "0-1-105,0-2-7", withErrant("0-2-7")), newTestReplica("db3", "0-1-100")).withAckQuorum(1, "db2", "db3"),
			choiceSummary{"", "0-1-105", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedDiverged, "db3": cluster.RejectedIncomplete}}},
		"unacknowledged writes of an earlier primary are not required": {
			electionAmong(newTestReplica("db1", "0-1-120", withMarker(previousEpoch-1)), newTestReplica("db2", "0-1-100,0-4-130"), newTestReplica("db3", "0-1-100,0-4-125")),
			choiceSummary{"db2", "0-1-100,0-4-130", "", cluster.RejectedIncomplete,
				rejections{"db1": cluster.RejectedOldEpoch, "db3": cluster.RejectedIncomplete}}},
		"a received but unapplied marker counts as the new epoch": {
			electionAmong(newTestReplica("db2", "0-1-100,0-4-110"), newTestReplica("db3", "0-1-100,0-4-130", withApplied("0-1-90"), withMarker(previousEpoch-1))),
			choiceSummary{"db3", "0-1-100,0-4-130", "", cluster.RejectedIncomplete, rejections{"db2": cluster.RejectedIncomplete}}},
		"a position restored from a backup causes no missing transactions": {
			electionAmong(newTestReplica("db2", "0-*-100,0-1-120"), newTestReplica("db3", "0-1-120,0-3-50")),
			choiceSummary{"db2", "0-*-100,0-1-120,0-3-50", "", cluster.RejectedByNameOrder, rejections{"db3": cluster.RejectedByNameOrder}}},
		"no node has all required transactions": {
			electionAmong(newTestReplica("db2", "0-1-100,1-1-5"), newTestReplica("db3", "0-1-90,1-1-7")),
			choiceSummary{"", "0-1-100,1-1-7", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedIncomplete, "db3": cluster.RejectedIncomplete}}},
		"a forced election keeps the most advanced nodes": {
			electionAmong(newTestReplica("db2", "0-1-100,1-1-5"), newTestReplica("db3", "0-1-90,1-1-7"), newTestReplica("db4", "0-1-90,1-1-5")).withForce(),
			choiceSummary{"db2", "0-1-100,1-1-5", "", cluster.RejectedLargerBacklog,
				rejections{"db3": cluster.RejectedLargerBacklog, "db4": cluster.RejectedIncomplete}}},
		"a forced election drops transactions that only a stopped server has": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100", serverStopped)).withForce(),
			choiceSummary{"db2", "0-1-90", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedServerDown}}},
		"in a forced election the preferred node fetches the available transactions": {
			electionAmong(newTestReplica("db2", "0-1-90", withPreference(1)), newTestReplica("db3", "0-1-100", serverStopped), newTestReplica("db4", "0-1-95")).withForce(),
			choiceSummary{"db2", "0-1-95", "db4", cluster.RejectedLessPreferred,
				rejections{"db3": cluster.RejectedServerDown, "db4": cluster.RejectedLessPreferred}}},
		"no replicas": {electionAmong(), choiceSummary{"", "", "", cluster.NoEligibleCandidate, rejections{}}},
		"no eligible replicas": {
			electionAmong(newTestReplica("db2", "0-1-100", neverPromote), newTestReplica("db3", "0-1-100", withoutPromise)),
			choiceSummary{"", "0-1-100", "", cluster.NoEligibleCandidate,
				rejections{"db2": cluster.RejectedNeverPromote, "db3": cluster.RejectedNoPromise}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_PicksNodeThatAlreadyFailedOnlyAsLastResort(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"a failed node wins if it is the only node": {
			electionAmong(newTestReplica("db2", "0-1-100", failedBefore)),
			choiceSummary{"db2", "0-1-100", "", cluster.OnlyCandidate, rejections{}}},
		"a failed node wins if no other node can get all transactions": {
			electionAmong(newTestReplica("db2", "0-1-100", failedBefore, noLogUpdates), newTestReplica("db3", "0-1-100", failedBefore),
				newTestReplica("db4", "0-1-90", withVersion("10.6.1"))),
			choiceSummary{"db3", "0-1-100", "", cluster.OnlyCandidate,
				rejections{"db2": cluster.RejectedNoBinLog, "db4": cluster.RejectedIncomplete}}},
		"another node fetches from the failed node": {
			electionAmong(newTestReplica("db2", "0-1-100", failedBefore), newTestReplica("db3", "0-1-90")),
			choiceSummary{"db3", "0-1-100", "db2", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedFailedBefore}}},
		"a source that has not failed is preferred": {
			electionAmong(newTestReplica("db2", "0-1-100", failedBefore), newTestReplica("db3", "0-1-90", withPreference(1)), newTestReplica("db4", "0-1-100")),
			choiceSummary{"db3", "0-1-100", "db4", cluster.RejectedLessPreferred,
				rejections{"db2": cluster.RejectedFailedBefore, "db4": cluster.RejectedLessPreferred}}},
		"among failed nodes, a complete node outranks a preferred one": {
			electionAmong(newTestReplica("db2", "0-1-100", failedBefore), newTestReplica("db3", "0-1-90", failedBefore, withPreference(1))),
			choiceSummary{"db2", "0-1-100", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedIncomplete}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_AvoidsIncompatibleServerVersions(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"patch levels of one series replicate both ways": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("10.11.9-MariaDB")), newTestReplica("db3", "0-1-9", withVersion("10.11.2-MariaDB"))),
			choiceSummary{"db2", "0-1-9", "", cluster.RejectedByNameOrder, rejections{"db3": cluster.RejectedByNameOrder}}},
		"series are compared as numbers": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("10.11.9-MariaDB")), newTestReplica("db3", "0-1-9", withVersion("10.6.2-MariaDB"))),
			choiceSummary{"db3", "0-1-9", "", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedNewerServer}}},
		"during an upgrade the oldest version wins": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("9.7.4")), newTestReplica("db3", "0-1-9", withVersion("8.4.2")),
				newTestReplica("db4", "0-1-9", withVersion("9.7.4"))),
			choiceSummary{"db3", "0-1-9", "", cluster.OnlyCandidate,
				rejections{"db2": cluster.RejectedNewerServer, "db4": cluster.RejectedNewerServer}}},
		"a newer node wins if no older replica remains": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("11.4.2")), newTestReplica("db3", "0-1-9", withVersion("10.6.2"), withoutPromise)),
			choiceSummary{"db2", "0-1-9", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedNoPromise}}},
		"a newer node wins if no other node is eligible": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("11.4.2")), newTestReplica("db3", "0-1-9", withVersion("10.6.2"), neverPromote)),
			choiceSummary{"db2", "0-1-9", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedNeverPromote}}},
		"a node older than the old primary ranks last": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("8.0.33")), newTestReplica("db3", "0-1-9", withVersion("8.4.2"))).withOldVersion("8.4.2"),
			choiceSummary{"db3", "0-1-9", "", cluster.OnlyCandidate, rejections{"db2": cluster.OlderServer}}},
		"a node older than the old primary wins if no other is eligible": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("8.0.33")), newTestReplica("db3", "0-1-9", withVersion("8.4.2"), neverPromote)).withOldVersion("8.4.2"),
			choiceSummary{"db2", "0-1-9", "", cluster.OnlyCandidate, rejections{"db3": cluster.RejectedNeverPromote}}},
		"before the primary is upgraded, its version wins": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("11.8.2")), newTestReplica("db3", "0-1-9", withVersion("10.11.6"))).withOldVersion("10.11.6-MariaDB"),
			choiceSummary{"db3", "0-1-9", "", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedNewerServer}}},
		"a node as new as the primary may be requested despite older replicas": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("8.0.33")),
				newTestReplica("db3", "0-1-9", withVersion("8.4.2"))).withOldVersion("8.4.2").asSwitchover().withRequested("db3"),
			choiceSummary{"db3", "", "", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNotRequested}}},
		"an unknown version is not rejected": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("")), newTestReplica("db3", "0-1-9")),
			choiceSummary{"db2", "0-1-9", "", cluster.RejectedByNameOrder, rejections{"db3": cluster.RejectedByNameOrder}}},
		"the MariaDB handshake prefix is ignored": {
			electionAmong(newTestReplica("db2", "0-1-9", withVersion("5.5.5-10.11.6-MariaDB")), newTestReplica("db3", "0-1-9", withVersion("10.11.6-MariaDB"))),
			choiceSummary{"db2", "0-1-9", "", cluster.RejectedByNameOrder, rejections{"db3": cluster.RejectedByNameOrder}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_HonorsNodeRequestedByOperator(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"the requested node outranks site and preference": {
			electionAmong(newTestReplica("db2", "0-1-100", withPreference(9)), newTestReplica("db3", "0-1-90", atSite("far"))).withRequested("db3"),
			choiceSummary{"db3", "0-1-100", "db2", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNotRequested}}},
		"the requested node wins even if it failed before": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", failedBefore)).withRequested("db3"),
			choiceSummary{"db3", "0-1-100", "", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNotRequested}}},
		"a refusal gives the requested node's reason": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", neverPromote)).withRequested("db3"),
			choiceSummary{"", "0-1-100", "", cluster.RejectedNeverPromote, rejections{"db2": cluster.RejectedNotRequested, "db3": cluster.RejectedNeverPromote}}},
		"refused if the others could not replicate from it": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", withVersion("11.4"))).withRequested("db3"),
			choiceSummary{"", "0-1-100", "", cluster.RejectedNewerServer,
				rejections{"db2": cluster.RejectedNotRequested, "db3": cluster.RejectedNewerServer}}},
		"an older node without a promise does not block it": {
			electionAmong(newTestReplica("db2", "0-1-100", withoutPromise), newTestReplica("db3", "0-1-100", withVersion("11.4"))).withRequested("db3"),
			choiceSummary{"db3", "0-1-100", "", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNoPromise}}},
		"force overrides the version check": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", withVersion("11.4"))).withRequested("db3").withForce(),
			choiceSummary{"db3", "0-1-100", "", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNotRequested}}},
		"refused if it cannot fetch its missing transactions": {
			electionAmong(newTestReplica("db2", "0-1-100", noBinLog), newTestReplica("db3", "0-1-90")).withRequested("db3"),
			choiceSummary{"", "0-1-100", "", cluster.NoCompleteReplica,
				rejections{"db2": cluster.RejectedNoBinLog, "db3": cluster.RejectedIncomplete}}},
		"force accepts the loss of the missing transactions": {
			electionAmong(newTestReplica("db2", "0-1-100", noBinLog), newTestReplica("db3", "0-1-90")).withRequested("db3").withForce(),
			choiceSummary{"db3", "0-1-90", "", cluster.RequestedByOperator, rejections{"db2": cluster.RejectedNoBinLog}}},
		"unknown node": {
			electionAmong(newTestReplica("db2", "0-1-100")).withRequested("db9"),
			choiceSummary{"", "0-1-100", "", cluster.NoEligibleCandidate, rejections{"db2": cluster.RejectedNotRequested}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_SelectsSwitchoverCandidate(t *testing.T) {
	for name, tt := range map[string]struct {
		election Election
		want     choiceSummary
	}{
		"no promises are needed and nothing is required yet": {
			electionAmong(newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-100", withPreference(1))).asSwitchover(),
			choiceSummary{"db3", "", "", cluster.RejectedLessPreferred, rejections{"db2": cluster.RejectedLessPreferred}}},
		"the replica with the least lag wins": {
			electionAmong(newTestReplica("db2", "0-1-90"), newTestReplica("db3", "0-1-100")).asSwitchover(),
			choiceSummary{"db3", "", "", cluster.RejectedLargerBacklog, rejections{"db2": cluster.RejectedLargerBacklog}}},
		"an ineligible node is refused with its reason": {
			electionAmong(newTestReplica("db2", "0-1-100", serverStopped)).asSwitchover().withRequested("db2"),
			choiceSummary{"", "", "", cluster.RejectedServerDown, rejections{"db2": cluster.RejectedServerDown}}},
		"a node too new for the other replicas is rejected": {
			electionAmong(newTestReplica("db2", "0-1-100", withVersion("11.4")), newTestReplica("db3", "0-1-100")).asSwitchover(),
			choiceSummary{"db3", "", "", cluster.OnlyCandidate, rejections{"db2": cluster.RejectedNewerServer}}},
	} {
		t.Run(name, func(t *testing.T) { checkChoice(t, tt.election, tt.want) })
	}
}

func TestChoosePrimary_ExplainsEachRejection(t *testing.T) {
	c, _ := ChoosePrimary(electionAmong(
		newTestReplica("db2", "0-1-100"), newTestReplica("db3", "0-1-90"), newTestReplica("db4", "0-1-100", atSite("far")),
		newTestReplica("db5", "0-1-100,0-5-3", withErrant("0-5-3"))))
	want := []Rejection{
		{"db3", cluster.RejectedIncomplete, "it would have to fetch 0-1-91..100"},
		{"db4", cluster.RejectedFartherSite, "site \"far\" is less preferred than \"\""},
		{"db5", cluster.RejectedDiverged, "it has errant transactions: 0-5-3"},
	}
	if diff := cmp.Diff(want, c.Rejected); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestNewReplica_IgnoresVoteForAnotherEpoch(t *testing.T) {
	fact := cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerUp}, Errant: gtid.MustParse("0-2-1"), HoldReason: "why",
		Promise: &cluster.Promise{Epoch: electionEpoch - 1}}
	n := cluster.Node{Name: "db2"}
	if r := NewReplica(n, fact, electionEpoch); r.Promise != nil || r.HoldReason != "why" || r.Errant.IsZero() || r.Node.Name != "db2" ||
		r.Server.State != cluster.ServerUp {
		t.Errorf("got %+v", r)
	}
	if r := NewReplica(n, fact, electionEpoch-1); r.Promise != fact.Promise {
		t.Error("the promise for the election is missing")
	}
}

// The other nodes would permanently lack a diverged node's errant transactions. So it is chosen
// only if the operator forces the election and no other node can serve.
func TestChoosePrimary_PicksNodeWithErrantGTIDsOnlyIfForced(t *testing.T) {
	less, more := newTestReplica("db2", "0-1-90,0-2-7", withErrant("0-2-7")), newTestReplica("db3", "0-1-100,0-3-7", withErrant("0-3-7"))
	less.HoldReason, more.HoldReason = "it has transactions that the primary does not", "it has errant transactions too"
	if c, ok := ChoosePrimary(electionAmong(less, more)); ok {
		t.Errorf("%s was chosen without force", c.Winner)
	}
	if c, _ := ChoosePrimary(electionAmong(less, more).withForce()); c.Winner != "db3" {
		t.Errorf("got %q, want db3, which has more non-errant transactions: %s", c.Winner, c.DescribeRejections())
	}
	if c, _ := ChoosePrimary(electionAmong(less, more, newTestReplica("db4", "0-1-80")).withForce()); c.Winner != "db4" {
		t.Errorf("got %q, want db4, which has not diverged: %s", c.Winner, c.DescribeRejections())
	}
	if c, ok := ChoosePrimary(electionAmong(less, more).withForce().asSwitchover()); ok {
		t.Errorf("%s was chosen in a switchover", c.Winner)
	}
}
