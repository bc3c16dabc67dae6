package mysql

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// parsedGTIDCache stores the last parsed GTID sets, because most observations return the same text.
type parsedGTIDCache struct {
	executedText, ownedText string
	parsedSet               gtid.Set

	// readOnlyUnreliableUntil is the time until which super_read_only may read ON although the
	// server is writable.
	readOnlyUnreliableUntil time.Time
}

// observeSQL reads the server's state in one round trip. It reads the received GTID set before the
// executed set, so that a transaction applied between the two reads is in both sets.
const observeSQL = showReplicaStatusSQL + `;
	SELECT @@global.super_read_only AS read_only, @@global.read_only AS plain_read_only, @@global.server_id AS server_id, @@global.gtid_executed AS executed, @@global.gtid_owned AS owned,
		@@global.gtid_purged AS purged, @@global.server_uuid AS uuid, @@global.log_bin_index AS log_index, @@global.gtid_mode AS gtid_mode,
		@@global.sync_binlog AS sync_binlog, @@global.innodb_flush_log_at_trx_commit AS flush_log, @@global.transaction_read_only AS transaction_read_only,
		(SELECT CONCAT(count_received_heartbeats, ' ', last_heartbeat_timestamp) FROM performance_schema.replication_connection_status WHERE channel_name = '') AS heartbeat;
	SHOW GLOBAL STATUS LIKE 'Rpl\_semi\_sync%'`

// Observe implements db.Observer.
func (s *Server) Observe(ctx context.Context) (db.Observation, error) {
	o, err := s.RunObservation(ctx, s.observe)
	if err == nil {
		err = s.discountReplacedDumpThreads(ctx, &o.Server)
	}
	return o, err
}

func (s *Server) observe(ctx context.Context, l *sqlbase.Connection, id db.Identity) (sqlbase.ObservationSample, error) {
	began, hasDriverWritten := time.Now(), s.adminWrites.watch()
	results, err := sqlbase.QueryBatch(ctx, l, l.TranslateForServerVersion(observeSQL), 3)
	if err != nil {
		return sqlbase.ObservationSample{}, err
	}
	channels, isPrepared := s.WithoutPreparedChannel(l, withCurrentColumnNames(results[0]), replicaColumns)
	r, v, reported := parseReplicaStatus(channels), results[1][0], sqlbase.ParseVariables(results[2])
	sourcePrefix, err := addSemiSyncVariables(ctx, l, reported)
	if err != nil {
		return sqlbase.ObservationSample{}, err
	}
	s.applierKill.observe(&r)
	r.resolveWorkerError(ctx, l)
	s.foreignKeys.observe(id, r.IsApplierRunning() || !sqlbase.IsOn(v["plain_read_only"]))
	semi := flavor.AddCurrentNameAliases(reported)
	// A new primary keeps its idle channel for as long as the server refuses to remove it.
	isChannelLeftOver := !sqlbase.IsOn(v["plain_read_only"]) && r.IsReceiverStopped() && r.Positions.Applied == r.Positions.Received
	s.mu.Lock()
	readOnly := sqlbase.IsOn(v["read_only"]) && began.After(s.cache.readOnlyUnreliableUntil) || hasDriverWritten() && sqlbase.IsOn(v["plain_read_only"])
	executed, err := s.cache.executedSet(v["executed"], v["owned"], r.Configured && !isChannelLeftOver)
	s.mu.Unlock()
	if err != nil {
		return sqlbase.ObservationSample{}, err
	}
	o := db.Observation{ReceiveToken: v["heartbeat"] + " " + r.receiverPosition}
	o.Channel.ByFilePosition = !r.autoPosition
	if o.History, err = sqlbase.ParseGTIDHistory(v["executed"], v["purged"], v["log_index"], id, len(channels)); err != nil {
		return sqlbase.ObservationSample{}, err
	}
	o.Server = cluster.ServerFact{
		UUID:     v["uuid"],
		Purged:   o.History.Base,
		ID:       uint32(sqlbase.ParseNumber(v["server_id"])),
		ReadOnly: readOnly, OnlyAdminsCanWrite: (sqlbase.IsOn(v["plain_read_only"]) || sqlbase.IsOn(v["transaction_read_only"])) && !sqlbase.IsOn(v["read_only"]),
		Durable:  db.AssessDurability(flavor.MySQL, v["sync_binlog"], v["flush_log"]).IsDurable(),
		Executed: executed,
		SemiSyncSource: cluster.SemiSyncFact{
			Enabled:     sqlbase.IsOn(semi["rpl_semi_sync_source_enabled"]),
			Active:      sqlbase.IsOn(semi["Rpl_semi_sync_source_status"]),
			Clients:     int(sqlbase.ParseNumber(semi["Rpl_semi_sync_source_clients"])),
			Waiting:     int(sqlbase.ParseNumber(semi["Rpl_semi_sync_source_wait_sessions"])),
			WaitCount:   int(sqlbase.ParseNumber(semi["rpl_semi_sync_source_wait_for_replica_count"])),
			Released:    sqlbase.ParseNumber(semi["Rpl_semi_sync_source_no_tx"]) + sqlbase.ParseNumber(semi["Rpl_semi_sync_source_no_times"]),
			WeakSetting: sqlbase.DescribeUnsafeSemiSyncSettings(sqlbase.IsOn(semi["rpl_semi_sync_source_enabled"]), reported, s.RequiredAcks),
		},
	}
	o.Server.CompletedCommits = o.History.Logged.Count() // gtid_executed, without the waiting commits in gtid_owned
	o.Server.LacksSemiSyncSource, o.Server.LacksSemiSyncReplica = sourcePrefix == "", semi["Rpl_semi_sync_replica_status"] == ""
	o.Server.GTIDsDisabled = v["gtid_mode"] != "ON"
	sample := sqlbase.ObservationSample{Observation: o, Replica: r.Replica, HasPreparedChannel: isPrepared, SourceVariablePrefix: sourcePrefix,
		ReplicaSemiSync: sqlbase.IsOn(semi["rpl_semi_sync_replica_enabled"]) || sqlbase.IsOn(semi["Rpl_semi_sync_replica_status"])}
	if r.Configured {
		received, err := gtid.Parse(r.receivedGTIDs)
		if err != nil {
			return sqlbase.ObservationSample{}, fmt.Errorf("parse the received GTID set: %w", err)
		}
		sample.Received = executed.Union(received)
	}
	return sample, nil
}

// addSemiSyncVariables adds the settings of the installed semi-sync plugins to their status variables,
// and returns the prefix of the source's settings. It names each variable, because an account statement
// that waits for an acknowledgement blocks SHOW VARIABLES.
func addSemiSyncVariables(ctx context.Context, l *sqlbase.Connection, status map[string]string) (sourcePrefix string, err error) {
	var columns []string
	add := func(role string, settings ...string) (isInstalled bool) {
		if _, isInstalled = status["Rpl_semi_sync_"+role+"_status"]; isInstalled {
			for _, setting := range settings {
				columns = append(columns, fmt.Sprintf("@@global.%[1]s AS %[1]s", "rpl_semi_sync_"+role+"_"+setting))
			}
		}
		return isInstalled
	}
	for _, roles := range []struct{ source, replica string }{{"source", "replica"}, {"master", "slave"}} {
		if add(roles.source, "enabled", "timeout", "wait_point", "wait_no_"+roles.replica, "wait_for_"+roles.replica+"_count") {
			sourcePrefix = "rpl_semi_sync_" + roles.source
		}
		add(roles.replica, "enabled")
	}
	if len(columns) == 0 {
		return "", nil
	}
	rows, err := l.Query(ctx, "SELECT "+strings.Join(columns, ", "))
	if err != nil {
		return "", fmt.Errorf("read the semi-sync settings: %w", err)
	}
	maps.Copy(status, rows[0])
	return sourcePrefix, nil
}
