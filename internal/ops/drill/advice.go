package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// buildAdvice returns recommendations that would have improved this drill's result. Those about
// lost writes come first, then those about the clients, and last those about the cluster in the
// given outage scenario.
func buildAdvice(r *Report, scenario string, estimate api.OutageEstimate) (all []string) {
	if r.Writes.HasLoss() {
		all = append(all, "Acknowledged writes can be lost while the cluster replicates asynchronously: check the durability in `baton status`, and run `baton lost` on the old primary.")
	}
	if forClients := buildClientAdvice(r); len(forClients) > 0 {
		all = append(append(all, forClients...), "For the recommended driver and pool settings, run `baton advise client`.")
	}
	for _, a := range estimate.Advice {
		if len(r.Switches) > 0 && a.ShortensScenario(scenario) {
			all = append(all, a.Text)
		}
	}
	return all
}

// buildClientAdvice returns advice for clients that recovered later than the database.
func buildClientAdvice(r *Report) (all []string) {
	databaseOut := r.serverOutage()
	if database, ok := r.probeResult(targetDatabase); ok {
		if len(r.Switches) > 0 && !r.OnFailedHost && isMuchLonger(database.Out, databaseOut) {
			all = append(all, fmt.Sprintf("The address of --connect was unavailable for %s, but the servers for only %s: check the TTL of its DNS name or the health checks of its proxy with `baton doctor`.",
				formatMillis(database.Out), formatMillis(databaseOut)))
		}
		databaseOut = max(databaseOut, database.Out)
	}

	application, _ := r.probeResult(targetApplication)
	switch {
	case len(r.Switches) == 0: // there is no outage of the database to compare with
	case !r.OnFailedHost && isMuchLonger(application.Out, databaseOut):
		all = append(all, fmt.Sprintf("The application was unavailable for %s, but the database for only %s: make the application discard dead connections and reconnect without long delays.",
			formatMillis(application.Out), formatMillis(databaseOut)))
	case slices.ContainsFunc(r.Clients, func(c ClientReconnectResult) bool { return c.Back != nil && isMuchLonger(*c.Back, databaseOut) }) && !r.OnFailedHost:
		all = append(all, "Some clients reconnected much later than the database recovered: make them reconnect without long delays.")
	}
	if slices.ContainsFunc(r.Clients, func(c ClientReconnectResult) bool { return c.Missing }) {
		all = append(all, "Clients that have not come back are either stuck on a dead connection or connect only on demand: enable TCP keepalive and let their pools validate connections.")
	}
	if slices.ContainsFunc(r.Watched, hasReadOnlyError) {
		all = append(all, "A read-only server responded: make the application close a connection that gets error 1290 or 1836.")
	}
	return all
}

// isMuchLonger reports whether a is more than twice as long as b, and more than one second longer.
// The probe intervals can explain a smaller difference.
func isMuchLonger(a, b timeline.Millis) bool { return a > 2*b && (a-b).Duration() > time.Second }

func hasReadOnlyError(w ProbeResult) bool {
	return slices.ContainsFunc(w.Errors, func(f ErrorCount) bool {
		return strings.Contains(f.Error, "read-only") || strings.Contains(f.Error, "read only")
	})
}
