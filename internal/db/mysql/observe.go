package mysql

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// memory keeps what was parsed last: most observations find the same texts.
type memory struct {
	executed, owned string
	set             gtid.Set

	// readOnlyInDoubt is until when super_read_only may read ON although the server is writable.
	readOnlyInDoubt time.Time
}

// observation is one round trip. What was received is read before what is
// applied: whatever is applied in between is in both. The marker comes last:
// where Baton's schema is missing, an error ends the batch there.
const observation = showReplication + `;
	SELECT @@global.super_read_only AS read_only, @@global.server_id AS server_id, @@global.gtid_executed AS executed, @@global.gtid_owned AS owned,
		@@global.gtid_purged AS purged, @@global.server_uuid AS uuid, @@global.log_bin_index AS log_index,
		(SELECT CONCAT(count_received_heartbeats, ' ', last_heartbeat_timestamp) FROM performance_schema.replication_connection_status WHERE channel_name = '') AS heartbeat;
	SHOW GLOBAL STATUS LIKE 'Rpl\_semi\_sync%';
	SHOW GLOBAL VARIABLES LIKE 'rpl\_semi\_sync%';
	` + sqlbase.SelectMarker

// Observe implements db.Looker.
func (s *Server) Observe(ctx context.Context) (db.Observation, error) {
	return s.Observed(ctx, s.observe)
}

func (s *Server) observe(ctx context.Context, l *sqlbase.Link) (db.Observation, error) {
	id, err := s.IdentityOf(ctx, l)
	if err != nil {
		return db.Observation{}, err
	}
	s.plain.RLock()
	began := time.Now()
	results, err := sqlbase.Batch(ctx, l, observation, 4)
	s.plain.RUnlock()
	if err != nil {
		return db.Observation{}, err
	}
	r, v, semi := readReplication(results[0]), results[1][0], map[string]string{}
	for _, row := range append(results[2], results[3]...) {
		semi[row["Variable_name"]] = row["Value"]
	}
	s.mu.Lock()
	readOnly := sqlbase.IsOn(v["read_only"]) && began.After(s.seen.readOnlyInDoubt)
	executed, err := s.seen.executedSet(v["executed"], v["owned"], r.Configured)
	s.mu.Unlock()
	if err != nil {
		return db.Observation{}, err
	}
	o := db.Observation{ReceiveToken: v["heartbeat"] + " " + r.place}
	if o.History, err = sqlbase.ParseHistory(v["executed"], v["purged"], v["log_index"], id, len(results[0])); err != nil {
		return db.Observation{}, err
	}
	var channels []cluster.Channel
	channels, r.Others = s.SplitChannels(r.named)
	o.Server = cluster.ServerFact{
		UUID:        v["uuid"],
		Purged:      o.History.Base,
		State:       cluster.ServerUp,
		Incarnation: id.Incarnation,
		Flavor:      id.Flavor,
		Version:     id.Version,
		ID:          uint32(sqlbase.Number(v["server_id"])),
		ReadOnly:    readOnly,
		BinLog:      id.BinLog,
		LogUpdates:  id.LogUpdates,
		Executed:    executed,
		Channels:    channels,
		Replica: r.Fact(s.NodeOf,
			// Switched off, it still acknowledges until the receiver restarts.
			sqlbase.IsOn(semi["rpl_semi_sync_replica_enabled"]) || sqlbase.IsOn(semi["Rpl_semi_sync_replica_status"])),
		SemiSyncSource: cluster.SemiSyncFact{
			Enabled:     sqlbase.IsOn(semi["rpl_semi_sync_source_enabled"]),
			Active:      sqlbase.IsOn(semi["Rpl_semi_sync_source_status"]),
			Clients:     int(sqlbase.Number(semi["Rpl_semi_sync_source_clients"])),
			Waiting:     int(sqlbase.Number(semi["Rpl_semi_sync_source_wait_sessions"])),
			WaitCount:   int(sqlbase.Number(semi["rpl_semi_sync_source_wait_for_replica_count"])),
			WeakSetting: sqlbase.WeakSemiSync(sqlbase.IsOn(semi["rpl_semi_sync_source_enabled"]), semi, s.RequiredAcks),
		},
	}

	if r.Configured {
		received, err := gtid.Parse(r.received)
		if err != nil {
			return db.Observation{}, fmt.Errorf("read what was received: %w", err)
		}
		o.Server.Replica.Received = executed.Union(received)
	}

	if len(results) > 4 && len(results[4]) > 0 {
		o.Server.Marker = cluster.Epoch(sqlbase.Number(results[4][0]["MAX(epoch)"]))
	}
	err = s.ReadConnected(ctx, l, &o.Server)
	return o, err
}
