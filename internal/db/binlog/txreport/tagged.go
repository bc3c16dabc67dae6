package txreport

import "github.com/baton-db/baton/internal/core/gtid"

// TaggedGTIDsBlocker is the UndoInfo.Blocker of transactions for which HasOwnTaggedGTIDs is true.
const TaggedGTIDsBlocker = "the server would give the tagged GTIDs to new transactions"

// HasOwnTaggedGTIDs reports whether a MySQL server has assigned tagged GTIDs to errant transactions. A
// rewind cannot keep those as empty transactions, because Baton's account lacks TRANSACTION_GTID_TAG.
func HasOwnTaggedGTIDs(errant gtid.Set, serverUUID string) bool {
	own := errant.FilterByServerUUID(serverUUID)
	return !own.WithoutTaggedGTIDs().Equal(own)
}
