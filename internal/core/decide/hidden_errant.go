package decide

import (
	"fmt"
	"maps"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// whySwitchoverHidesErrantTransactions returns a refusal if another node still has errant
// transactions that the target wrote, and otherwise "". MariaDB's GTID state holds only the last
// sequence number of each server, so the target's next write would seem to include them.
func (w World) whySwitchoverHidesErrantTransactions(target cluster.NodeName) string {
	const refusal = "%s has transactions from %s that the primary lacks (%s), and new writes on %[2]s would hide them: first run `baton %[4]s %[1]s` with --rewind or --reclone, or remove that node"
	id, lost := w.fact(target).Server.ID, w.fact(w.Record.Primary).ErrantOnLostNodes
	for _, n := range slices.Sorted(maps.Keys(lost)) {
		if errant := lost[n].FilterByServerID(id); !errant.IsZero() {
			return fmt.Sprintf(refusal, n, target, errant, "node readmit")
		}
	}
	for _, n := range w.Settings.DataNodesExcept(target) {
		if errant := w.fact(n).Errant.FilterByServerID(id); !errant.IsZero() {
			return fmt.Sprintf(refusal, n, target, errant, "rejoin")
		}
	}
	return ""
}
