package decide

import (
	"cmp"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// missingOnPrimary returns the errant transactions of n that the primary once had: it wrote
// them, or was elected with them. They show that the primary's GTID history has changed. The
// primary may still have their rows, so they are no evidence that the data of n is unwanted.
func (w World) missingOnPrimary(n cluster.NodeName) gtid.Set {
	primary, errant := cmp.Or(w.Record.Primary, w.Record.Previous), w.fact(n).Errant
	if primary == n {
		return gtid.Set{}
	}
	missing := errant.OfServer(w.fact(primary).Server.ID)
	if w.Record.HasPrimary() {
		missing = missing.Union(errant.Subtract(errant.Subtract(w.Record.Required.Named())))
	}
	return missing
}

// originatedErrant reports that every errant transaction of n was written on n itself.
func (w World) originatedErrant(n cluster.NodeName) bool {
	f := w.fact(n)
	return f.Errant.OfServer(f.Server.ID).Equal(f.Errant) && w.SameServerID(n) == ""
}

// unaudited returns what was written on n after its errant transactions were determined.
func (w World) unaudited(n cluster.NodeName) gtid.Set {
	if !w.Record.HasPrimary() {
		return gtid.Set{} // errant transactions are determined only against a primary
	}
	f := w.fact(n)
	return f.Server.Executed.OfServer(f.Server.ID).Subtract(w.fact(w.Record.Primary).Server.Executed).Subtract(f.Errant)
}

// whyOnlyCopy says why n cannot be repaired by replication or by a rewind; empty if it may be.
func (w World) whyOnlyCopy(n cluster.NodeName) string {
	if missing := w.missingOnPrimary(n); !missing.IsZero() {
		return fmt.Sprintf("the primary once had %s and no longer lists it: its GTID history has changed", missing)
	}
	return ""
}
