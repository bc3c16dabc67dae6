package backfill

import "github.com/baton-db/baton/internal/core/gtid"

// LoggedBefore returns the transactions that were logged before a binary log file began.
func LoggedBefore(path string) (gtid.Set, error) { return Log{}.gtidsBeforeFile(path) }
