// Package compare compares the schemas and rows of a replica with those of its primary while
// clients write. It only reads, takes no row locks, and never stops replication.
//
// A Reader runs next to each server and answers requests for checksums. Run sends the requests and
// narrows a checksum mismatch down to rows. A mismatch can be caused by replication lag, so Run
// reports a difference only if the primary's binary log shows that no transaction explains it.
package compare

import (
	"cmp"
	"slices"
)

// TableName identifies a table or view.
type TableName struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

func (n TableName) String() string { return n.Schema + "." + n.Name }

func (n TableName) compare(o TableName) int {
	return cmp.Or(cmp.Compare(n.Schema, o.Schema), cmp.Compare(n.Name, o.Name))
}

// Outcome is the result of a comparison.
type Outcome string

// The outcomes of a comparison.
const (
	Equal       Outcome = "equal"
	SampleEqual Outcome = "sample_equal" // a quick run read only some of the rows, and those are equal
	Different   Outcome = "different"
	NotCompared Outcome = "not_compared"
)

// Reason says why something was not compared.
type Reason string

// The reasons that end a run.
const (
	MissingPrivilege Reason = "missing_privilege"
	DelayedReplica   Reason = "delayed_replica"
	ReplicaBehind    Reason = "replica_behind" // the replica does not apply the primary's transactions
	SourceChanged    Reason = "source_changed" // the replica does not replicate from this primary
	NoSuchTable      Reason = "no_such_table"  // a pattern in Options.Tables matches nothing
)

// The reasons that apply to one table.
const (
	Filtered          Reason = "filtered"
	UnsupportedEngine Reason = "unsupported_engine"
	SchemaChanged     Reason = "schema_changed"
	RowsChanging      Reason = "rows_changing" // clients change the mismatching rows all the time
	Locked            Reason = "locked"
	TimeLimit         Reason = "time_limit"
	VersionFormat     Reason = "version_format" // the server versions print a value differently
	ReadFailed        Reason = "read_failed"
)

// NotComparedError explains why a table or a whole replica was not compared.
type NotComparedError struct {
	Reason Reason `json:"reason"`
	Detail string `json:"detail"` // the cause and the remedy; it contains no row values
}

func (e *NotComparedError) Error() string { return e.Detail }

// DifferenceKind says how the replica differs from the primary.
type DifferenceKind string

// The kinds of differences. "Missing" and "extra" describe the replica.
const (
	MissingTable DifferenceKind = "missing_table"
	ExtraTable   DifferenceKind = "extra_table"
	Columns      DifferenceKind = "columns"    // the rows cannot be compared
	Definition   DifferenceKind = "definition" // indexes, defaults and the like; the rows are compared
	MissingRows  DifferenceKind = "missing_rows"
	ExtraRows    DifferenceKind = "extra_rows"
	ChangedRows  DifferenceKind = "changed_rows"
)

// Difference is one proven difference.
type Difference struct {
	Kind DifferenceKind `json:"kind"`
	// From and To are the first and last key of a range of rows, with one value per key column.
	// They are user data. They are empty if the table has no usable key.
	From []string `json:"from,omitempty"`
	To   []string `json:"to,omitempty"`
	// Rows is the number of rows that differ. Without a key, it is an estimate.
	Rows   int64  `json:"rows,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// TableResult is the result for one table.
type TableResult struct {
	Table       TableName    `json:"table"`
	Outcome     Outcome      `json:"outcome"`
	Rows        int64        `json:"rows"` // rows of the primary that were compared
	KeyColumns  []string     `json:"key_columns,omitempty"`
	Differences []Difference `json:"differences,omitempty"`
	// Incomplete means that the table is Different, and that it can have further differences.
	Incomplete bool `json:"incomplete,omitempty"`
	// Reason and Detail say why the table, or a part of a Different table, was not compared.
	Reason Reason `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// HasDataDifference reports whether the table differs in more than a Definition.
func (r TableResult) HasDataDifference() bool {
	return slices.ContainsFunc(r.Differences, func(d Difference) bool { return d.Kind != Definition })
}

// Report contains the results of a run, sorted by table name.
type Report struct {
	Tables []TableResult `json:"tables"`
	// Finished means that Tables has a result for every selected table.
	Finished bool `json:"finished"`
}

// Outcome returns the worst outcome of all tables. An unfinished run is never equal.
func (r Report) Outcome() Outcome {
	has := func(o Outcome) bool {
		return slices.ContainsFunc(r.Tables, func(t TableResult) bool { return t.Outcome == o })
	}
	switch {
	case has(Different):
		return Different
	case has(NotCompared) || !r.Finished:
		return NotCompared
	case has(SampleEqual):
		return SampleEqual
	}
	return Equal
}
