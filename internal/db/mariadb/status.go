package mariadb

import (
	"context"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// replicaStatusClause is the status of the server's default replication connection, the only one
// that Baton uses.
type replicaStatus struct {
	sqlbase.Replica
	namedChannels []sqlbase.NamedChannel

	received   string // Gtid_IO_Pos, which counts only complete transactions
	usingGTID  bool
	relayFile  string // the applier's position in the relay log
	relayPos   uint64
	sourceFile string // the receiver's position in the source's binary log
	sourcePos  uint64
	// The applier's position in the source's binary log.
	appliedFile     string
	appliedPos      uint64
	heartbeatPeriod string // in seconds
	receiveToken    string
}

const showReplicaStatusSQL = "SHOW ALL SLAVES STATUS"

func parseReplicaStatus(status []map[string]string) replicaStatus {
	var r replicaStatus
	for _, row := range status {
		if row["Connection_name"] != "" {
			r.namedChannels = append(r.namedChannels, sqlbase.NamedChannel{Name: row["Connection_name"], Host: row["Master_Host"], Port: int(sqlbase.ParseNumber(row["Master_Port"])),
				Receiver: row["Slave_IO_Running"], Applier: row["Slave_SQL_Running"]})
			continue
		}

		r.Configured = row["Master_Host"] != ""
		r.Host, r.Port = row["Master_Host"], int(sqlbase.ParseNumber(row["Master_Port"]))
		r.User, r.TLS = row["Master_User"], sqlbase.ChannelTLS(row, "Master")
		r.SourceID = uint32(sqlbase.ParseNumber(row["Master_Server_Id"]))
		r.Receiver, r.Applier = row["Slave_IO_Running"], row["Slave_SQL_Running"]
		r.received = row["Gtid_IO_Pos"]
		r.usingGTID = row["Using_Gtid"] != "No"
		r.relayFile, r.relayPos = row["Relay_Log_File"], sqlbase.ParseNumber(row["Relay_Log_Pos"])
		r.sourceFile, r.sourcePos = row["Master_Log_File"], sqlbase.ParseNumber(row["Read_Master_Log_Pos"])
		r.appliedFile, r.appliedPos = row["Relay_Master_Log_File"], sqlbase.ParseNumber(row["Exec_Master_Log_Pos"])
		r.Positions = sqlbase.ReadLogPositions(row, "Master")
		r.heartbeatPeriod = row["Slave_heartbeat_period"]
		r.IOErrno, r.IOError = int(sqlbase.ParseNumber(row["Last_IO_Errno"])), row["Last_IO_Error"]
		r.Delay = int(sqlbase.ParseNumber(row["SQL_Delay"]))
		r.SQLErrno, r.SQLError = int(sqlbase.ParseNumber(row["Last_SQL_Errno"])), row["Last_SQL_Error"]

		// Any data from the source changes one of these values. A heartbeat changes the first, and
		// part of a transaction changes the next two.
		r.receiveToken = strings.Join([]string{row["Slave_received_heartbeats"], row["Master_Log_File"],
			row["Read_Master_Log_Pos"], r.received}, " ")
	}
	return r
}

// bothThreadsStopped reports whether replication is configured and neither thread is running.
// Starting a thread in this state discards the relay log.
func (r replicaStatus) bothThreadsStopped() bool {
	return r.Configured && r.IsReceiverStopped() && !r.IsApplierRunning()
}

// queryReplicaStatus reads the replication status from the server.
func queryReplicaStatus(ctx context.Context, l *sqlbase.Connection) (replicaStatus, error) {
	status, err := l.Query(ctx, showReplicaStatusSQL)
	if err != nil {
		return replicaStatus{}, fmt.Errorf("read the replication status: %w", err)
	}
	return parseReplicaStatus(status), nil
}

// executedGTIDs returns the set of applied transactions.
func (s *Server) executedGTIDs(ctx context.Context, l *sqlbase.Connection) (gtid.Set, error) {
	got, err := l.Query(ctx, "SELECT @@global.gtid_binlog_state AS state, @@global.gtid_slave_pos AS pos")
	if err != nil {
		return gtid.Set{}, fmt.Errorf("read the executed GTID set: %w", err)
	}
	return s.parseExecuted(ctx, got[0]["state"], got[0]["pos"])
}

// readPosition returns the server's applied and received transactions, up to the last complete
// transaction in its relay log.
func (s *Server) readPosition(ctx context.Context, l *sqlbase.Connection) (db.ReplicaPosition, replicaStatus, error) {
	r, err := queryReplicaStatus(ctx, l)
	if err != nil {
		return db.ReplicaPosition{}, r, err
	}

	// Read the executed set after the received position, so that a transaction applied in between
	// is in both.
	executed, err := s.executedGTIDs(ctx, l)
	if err != nil {
		return db.ReplicaPosition{}, r, err
	}
	received, complete, err := s.receivedGTIDs(ctx, l, r, executed, noEventLimit)
	if err != nil {
		return db.ReplicaPosition{}, r, err
	}
	if !complete {
		return db.ReplicaPosition{}, r, fmt.Errorf("read the relay log starting at %s: the scan did not reach the end", r.relayFile)
	}
	marker, err := sqlbase.ReadMarker(ctx, l)
	return db.ReplicaPosition{Executed: executed, Received: received, Marker: marker}, r, err
}

// readPosition returns the applied and received transactions, using the session's connection.
func (s *session) readPosition(ctx context.Context) (db.ReplicaPosition, replicaStatus, error) {
	return s.server.readPosition(ctx, s.Conn)
}

// executedGTIDs returns the set of applied transactions, using the session's connection.
func (s *session) executedGTIDs(ctx context.Context) (gtid.Set, error) {
	return s.server.executedGTIDs(ctx, s.Conn)
}
