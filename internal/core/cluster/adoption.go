package cluster

// UnverifiedPosition says why the GTID set of a server that is new to Baton may not describe its
// data. Replication by GTID could then skip or repeat transactions without an error. The value is
// empty if there is no such reason.
type UnverifiedPosition string

// The reasons for an unverified position.
const (
	// ByFilePosition means that the server's channel uses a file and position, and has not confirmed
	// the GTID set yet.
	ByFilePosition UnverifiedPosition = "file-position"
	// DataWithoutGTIDs means that the server has data from before its GTIDs, and no channel.
	DataWithoutGTIDs UnverifiedPosition = "no-gtids"
)

// EnableGTIDsRemedy is the remedy for a MySQL server that has data and no GTIDs.
const EnableGTIDsRemedy = `enable GTIDs on all servers with MySQL's procedure "Enabling GTID Transactions Online" (docs/start/migration.md#enable-gtids-on-mysql), ` +
	"and not by a restart, after which replicas can miss transactions"

// DescribeUnverifiedPosition returns why node n is held until its GTID position is verified, or ""
// if it is not.
func (r Record) DescribeUnverifiedPosition(n NodeName, s ServerFact) string {
	switch {
	case s.UnverifiedPosition == "" || r.Epoch == 0 || n == r.Primary || n == r.CurrentAckQuorum().Primary:
		return ""
	case s.UnverifiedPosition == ByFilePosition:
		return "it replicates by file and position and has not applied a new transaction with a GTID, so replication by GTID could skip transactions"
	}
	return "it has data that its GTID set does not describe, so it may differ from the primary"
}

// IsVerifyingPosition reports whether the server's channel is running by file and position, so that
// the source's next transaction will verify the server's GTID position.
func (s ServerFact) IsVerifyingPosition() bool {
	return s.UnverifiedPosition == ByFilePosition && s.Replica.Receiver && s.Replica.Applier
}
