package api

import "github.com/baton-db/baton/internal/core/cluster"

// LostReport describes transactions that a server had and its primary did not have.
type LostReport struct {
	Name      string           `json:"name"` // The report's name is usually the epoch number.
	Directory string           `json:"directory"`
	At        string           `json:"at"` // The time of the report, in RFC 3339 format.
	Node      cluster.NodeName `json:"node"`
	Primary   cluster.NodeName `json:"primary"`
	Epoch     cluster.Epoch    `json:"epoch"`
	GTIDs     string           `json:"gtids"`

	Headline     string         `json:"headline"`
	Transactions int            `json:"transactions"`
	Rows         int            `json:"rows"`
	Statements   int            `json:"statements"`
	Tables       []TableChanges `json:"tables,omitempty"`
	// Acknowledged is "no" if it is certain that no client received a commit acknowledgement for
	// these transactions, and "possibly" otherwise. AckWhy gives the evidence.
	Acknowledged string `json:"acknowledged"`
	AckWhy       string `json:"ack_why,omitempty"`
	// Comparison is the latest comparison of the affected rows with the primary. The first
	// comparison runs soon after the lost transactions are found. Comparison is nil if the primary
	// could not be queried yet.
	Comparison *RowComparison `json:"since,omitempty"`
	// RewindBlocker is the reason why the lost transactions cannot be undone. It is empty if they
	// can be undone.
	RewindBlocker string   `json:"in_the_way,omitempty"`
	Findings      []string `json:"findings,omitempty"`
	// ReplayWarning is set if an earlier version wrote the report, so that its replay.sql is unsafe.
	ReplayWarning string `json:"replay_warning,omitempty"`
}

// RowComparison counts the rows that lost transactions changed, by their current state on the
// primary. Unchanged rows have their value from before the transactions. Same rows have their value
// from after the transactions. Changed rows conflict with both values.
type RowComparison struct {
	At          string           `json:"at"`
	Primary     cluster.NodeName `json:"primary"`
	Unchanged   int              `json:"unchanged"`
	Same        int              `json:"same"`
	Changed     int              `json:"changed"`
	NotCompared int              `json:"not_compared,omitempty"`
	Text        string           `json:"text"`
}

// TableChanges counts the changed rows of one table.
type TableChanges struct {
	Table    string `json:"table"`
	Inserted int    `json:"inserted"`
	Updated  int    `json:"updated"`
	Deleted  int    `json:"deleted"`
}
