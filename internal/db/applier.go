package db

// ApplierWork is the uncommitted work of a replica's applier.
type ApplierWork struct {
	Rows    uint64   // changed in its open transactions; decreases during a rollback
	Tables  []string // in use on the server, by the applier or by clients
	Threads []int    // the operating system's ids of its threads
}
