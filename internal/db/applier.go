package db

// ApplierWork is the uncommitted work of a replica's applier.
type ApplierWork struct {
	Rows         uint64   // changed in its largest open transaction; decreases during a rollback
	Tables       []string // in use on the server, by the applier or by clients
	Threads      []int    // the operating system's ids of its threads, and of those that run DDL for it
	WaitsForLock bool     // one of its threads waits for a metadata lock or a row lock
	RelayLogDir  string
}
