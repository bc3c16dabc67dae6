package reconcile

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// maxWaitingCommits is MariaDB's highest max_connections. A primary cannot be further ahead of its
// acknowledging replica. After a failover without acknowledgements, the next primary skips numbers.
const maxWaitingCommits = 100_000

// couldReuseSequenceNumbers reports whether a MariaDB server's next transactions could get the GTIDs of
// those that a rewind, a reclone or a crash recovery has discarded. A lost disk or a restored backup leaves
// no report, but the binary logs then begin recently.
func couldReuseSequenceNumbers(in Input) bool {
	srv := in.LocalFact.Server
	return in.Host.ReportedGTIDs.FilterByServerID(srv.ID).HasSequenceBeyond(srv.Executed) || srv.Executed.HasShortBinlogHistory(maxWaitingCommits)
}

// FindReusableGTIDs returns the GTIDs of discarded transactions that this MySQL replica would assign
// again, as after a rewind by an earlier version. The primary commits empty transactions for them.
// That would hide the rows on another server, so every server must be known to lack the GTIDs.
func FindReusableGTIDs(in Input) gtid.Set {
	r, srv := in.Record, in.LocalFact.Server
	isReplicating := srv.IsReadable() && srv.Replica.Receiver && in.LocalFact.HoldReason == ""
	if in.Host.ReportedGTIDs.IsZero() || !isReplicating || r.Phase != cluster.PhaseSteady || r.Paused != nil {
		return gtid.Set{}
	}
	free := in.Host.ReportedGTIDs.FilterByServerUUID(srv.UUID).WithoutTaggedGTIDs().Subtract(srv.Transactions())
	for _, n := range in.Settings.DataNodesExcept(in.Self) {
		f := in.Peers[n]
		if f.Epoch != r.Epoch || !f.Server.IsReadable() {
			return gtid.Set{}
		}
		free = free.Subtract(f.Server.Transactions()).Subtract(f.Errant)
	}
	return free
}
