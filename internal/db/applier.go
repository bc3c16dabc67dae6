package db

// UncommittedApplierWork is the uncommitted work of a replica's applier.
type UncommittedApplierWork struct {
	Rows         uint64   // rows changed by the applier's largest open transaction; decreases in a rollback
	Tables       []string // tables in use on the server, by the applier or by clients
	Threads      []int    // OS thread IDs of the applier and of the threads that run its DDL
	WaitsForLock bool     // an applier thread is waiting for a metadata lock or a row lock
	RelayLogDir  string
}
