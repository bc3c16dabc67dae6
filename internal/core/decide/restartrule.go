package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// waitForContactWithOtherSite returns the outcome of an election that must wait for contact with
// another site, because the cluster may have been recovered there (see World.AwaitsOtherSite).
func waitForContactWithOtherSite(w World) Outcome {
	others := slices.DeleteFunc(w.Settings.NodeNames(), func(n cluster.NodeName) bool { return w.Settings.AreAtSameSite(w.Self, n) })
	return noChange(cluster.AwaitingOtherSite, fmt.Sprintf(
		"this site has had an outage and has no contact with %s, where the cluster may have been recovered: restore the link, "+
			"or run `baton failover --force` if no operator has run `baton recover` there", formatNames(others)))
}
