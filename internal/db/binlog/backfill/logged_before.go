package backfill

import "github.com/baton-db/baton/internal/core/gtid"

// ReadPreviousGTIDs returns the transactions that were logged before a binary log file began.
func ReadPreviousGTIDs(path string) (gtid.Set, error) { return OfflineBinlog{}.gtidsBeforeFile(path) }
