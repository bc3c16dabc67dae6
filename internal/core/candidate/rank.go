package candidate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// rank compares two nodes that can both obtain all required transactions. The order is negative if
// a is better. rank also returns the comparison that decided, and a description of why the other
// node is worse.
//
// Both nodes have every acknowledged transaction or can fetch it (see rejectIncomplete). So a
// farther or less preferred node does not win merely because it received a little more. If site and
// preference are equal, a node that must fetch ranks lower, because it depends on another server
// staying up, unless the complete node lags.
func (f *candidatePool) rank(a, b *contender) (order int, by cluster.Reason, detail string) {
	for _, c := range []struct {
		by      cluster.Reason
		compare func(*candidatePool, *contender, *contender) (int, string)
	}{
		{cluster.RejectedOldPrimaryHealthy, (*candidatePool).compareByOldPrimary},
		{cluster.RejectedFartherSite, (*candidatePool).compareBySite},
		{cluster.RejectedLessPreferred, (*candidatePool).compareByPreference},
		{cluster.RejectedIncomplete, (*candidatePool).compareByCompleteness},
		{cluster.RejectedLargerBacklog, (*candidatePool).compareByApplyTime},
		{cluster.RejectedByNameOrder, (*candidatePool).compareByName},
	} {
		if order, detail := c.compare(f, a, b); order != 0 {
			return order, c.by, detail
		}
	}
	return 0, cluster.RejectedByNameOrder, ""
}

// compareByOldPrimary prefers the old primary. If it is eligible, its epoch ended without a fault
// of its own, and moving the primary role would disturb clients for no benefit. An old primary that
// failed is never compared here with a healthy node.
func (f *candidatePool) compareByOldPrimary(a, b *contender) (int, string) {
	rank := func(r *contender) int {
		if r.Node.Name == f.election.OldPrimary && !r.Failed {
			return 0
		}
		return 1
	}
	return cmp.Compare(rank(a), rank(b)),
		fmt.Sprintf(cluster.TermsFor(f.election.Service).Pick("%s was the primary and is healthy", "%s was the active node, and no other node is healthier"), f.election.OldPrimary)
}

// compareBySite prefers the old primary's site, then the sites in their configured order, then
// sites that are not listed.
func (f *candidatePool) compareBySite(a, b *contender) (int, string) {
	nearer, farther := a, b
	order := cmp.Compare(f.siteRank(a), f.siteRank(b))
	if order > 0 {
		nearer, farther = b, a
	}
	return order, fmt.Sprintf("site %q is less preferred than %q", farther.Node.Site, nearer.Node.Site)
}

func (f *candidatePool) siteRank(r *contender) int {
	if r.Node.Site == f.election.OldSite {
		return -1
	}
	if i := slices.Index(f.election.Sites, r.Node.Site); i >= 0 {
		return i
	}
	return len(f.election.Sites)
}

// compareByPreference prefers the node with the higher configured preference.
func (f *candidatePool) compareByPreference(a, b *contender) (int, string) {
	return cmp.Compare(b.Node.Preference, a.Node.Preference),
		fmt.Sprintf("prefer %d is less than %d", min(a.Node.Preference, b.Node.Preference), max(a.Node.Preference, b.Node.Preference))
}

// compareByCompleteness prefers a node that has all required transactions to one that must fetch
// some. There is no preference if the complete node needs longer to apply them, because the other
// node can fetch from its relay log.
func (f *candidatePool) compareByCompleteness(a, b *contender) (int, string) {
	incomplete := func(r *contender) int {
		if r.missingGTIDs.IsZero() {
			return 0
		}
		return 1
	}
	order := cmp.Compare(incomplete(a), incomplete(b))
	complete, other := a, b
	if order > 0 {
		complete, other = b, a
	}
	if order == 0 || complete.hasMeasuredBacklog() && f.applyTime(complete) > f.applyTime(other) {
		return 0, ""
	}
	return order, fmt.Sprintf("it would have to fetch %s", other.missingGTIDs)
}

// compareByName breaks ties by node name, so that every node makes the same choice.
func (f *candidatePool) compareByName(a, b *contender) (int, string) {
	return cmp.Compare(a.Node.Name, b.Node.Name), "the candidates are equal, so the node name decides"
}
