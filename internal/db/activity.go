package db

// Activity describes the work in a server that can delay commits or a change to read-only.
type Activity struct {
	// CommittingThreads and KilledThreads contain operating system thread IDs. A committing thread
	// has been in a commit, DROP, TRUNCATE or PURGE for at least one second.
	CommittingThreads, KilledThreads []int
	Rows                             map[string]uint64 // rows changed by each of the largest open transactions
	RedoFull                         bool              // writers may have to wait for a checkpoint
	PagesFlushed                     uint64            // increases when the server writes pages to disk
	FreePageWaits                    uint64            // number of waits for a free page in the buffer pool
}
