package db

// Activity is the work of a server that commits, or a change to read-only, may have to wait for.
type Activity struct {
	// Committing and Killed are the operating system's ids of threads. Committing ones have been
	// in a commit, DROP, TRUNCATE or PURGE for a second or more.
	Committing, Killed []int
	Rows               map[string]uint64 // changed by each of the largest open transactions
	RedoFull           bool              // writers may have to wait for a checkpoint
	Flushed            uint64            // grows when pages are written
	FreeWaits          uint64            // waits for a free page in the buffer pool
}
