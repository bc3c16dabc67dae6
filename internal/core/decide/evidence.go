package decide

import (
	"cmp"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// transactionsLostByPrimary returns the errant transactions of node n that the primary once had,
// because it wrote them or was elected with them. They show that the primary's GTID history has
// changed. The primary may still have the rows, so these transactions are no reason to discard the
// data of n.
func (w World) transactionsLostByPrimary(n cluster.NodeName) gtid.Set {
	primary, errant := cmp.Or(w.Record.Primary, w.Record.Previous), w.fact(n).Errant
	if primary == n {
		return gtid.Set{}
	}
	s := w.fact(primary).Server
	missing := errant.FilterByServerID(s.ID).Union(errant.FilterByServerUUID(s.UUID))
	if w.Record.HasPrimary() {
		missing = missing.Union(errant.Subtract(errant.Subtract(w.Record.Required.WithoutUnknownOrigin())))
	}
	return missing
}

// wroteAllErrantTransactions reports whether every errant transaction of node n was written on n
// itself.
func (w World) wroteAllErrantTransactions(n cluster.NodeName) bool {
	f := w.fact(n)
	return f.Errant.FilterByServerID(f.Server.ID).Equal(f.Errant) && w.DescribeDuplicateServerID(n) == ""
}

// writesSinceLastErrantCheck returns the transactions that were written on n after its errant set was last
// computed.
func (w World) writesSinceLastErrantCheck(n cluster.NodeName) gtid.Set {
	if !w.Record.HasPrimary() {
		return gtid.Set{} // without a primary, errant transactions cannot be determined
	}
	f := w.fact(n)
	return f.Server.Executed.FilterByServerID(f.Server.ID).Subtract(w.fact(w.Record.Primary).Server.Executed).Subtract(f.Errant)
}

// whyCannotCatchUpFromBinlog returns why the primary's binary log cannot bring n up to date, or "" if it
// may be able to. Nodes with errant transactions are handled by the rejoin policy instead.
func (w World) whyCannotCatchUpFromBinlog(n cluster.NodeName, now cluster.Instant) string {
	r, f := w.Record, w.fact(n)
	if n == r.Primary || !f.Errant.IsZero() {
		return ""
	}
	if why := r.RecloneReason(f.Server); why != "" {
		return why
	}
	if needs := f.Server.PurgedGTIDsNeededFrom(w.fact(r.Primary).Server); !needs.IsZero() && !w.isHealthyReplica(n, now) {
		return fmt.Sprintf("%s has purged %s, which this server needs", r.Primary, needs)
	}
	return ""
}

// whyRecloneRequired returns why neither replication nor a rewind can repair n, or "" if one of
// them may.
func (w World) whyRecloneRequired(n cluster.NodeName) string {
	if hold := w.Record.GTIDHistoryMismatchReason(n, w.fact(n).Server); hold != "" {
		return hold
	}
	if missing := w.transactionsLostByPrimary(n); !missing.IsZero() {
		return fmt.Sprintf("the primary once had %s and no longer lists it: its GTID history has changed", missing)
	}
	return ""
}
