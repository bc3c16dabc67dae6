package mysql

import (
	"context"
	"strings"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// Privileges are those of Baton's accounts.
func Privileges() sqlbase.Privileges {
	super := []string{"SUPER"}
	return sqlbase.Privileges{
		Agent: []sqlbase.Need{
			{Privilege: "BACKUP_ADMIN", Or: []string{"SUPER", "CLONE_ADMIN"},
				Why: "CLONE INSTANCE into another directory, for a server that gets new data"},
			{Privilege: "CONNECTION_ADMIN", Or: super, Why: "KILL, and altering events on a read-only server"},
			{Privilege: "EVENT", Why: "scheduled events"},
			{Privilege: "PROCESS", Why: "other sessions and their transactions"},
			{Privilege: "RELOAD", Why: "RESET REPLICA ALL, FLUSH BINARY LOGS"},
			{Privilege: "REPLICATION CLIENT", Or: super, Why: "SHOW REPLICA STATUS"},
			{Privilege: "REPLICATION SLAVE", Why: "SHOW REPLICAS"},
			{Privilege: "REPLICATION_SLAVE_ADMIN", Or: super, Why: "replication"},
			{Privilege: "SELECT", Why: "the audit of transactions that only this server has: what columns are called"},
			{Privilege: "SERVICE_CONNECTION_ADMIN", Why: "the administrative port"},
			{Privilege: setDefiner, Or: []string{"SUPER", "SET_USER_ID"}, Why: "leaving events their definer",
				NameSQL: "IF(VERSION() REGEXP '^8[.][01][.]', 'SET_USER_ID', '" + setDefiner + "')"},
			{Privilege: "SYSTEM_USER", Why: "KILL of administrators' sessions"},
			{Privilege: "SYSTEM_VARIABLES_ADMIN", Or: super, Why: "super_read_only, semi-synchronous commits, sql_log_bin"},
			{Privilege: "SELECT", On: "performance_schema.*", Why: "heartbeats and persisted settings"},
			{Privilege: "INSERT", On: db.Schema + ".*", Why: standsIn, Spare: true},
			{Privilege: "UPDATE", On: db.Schema + ".*", Why: standsIn, Spare: true},
		},
		Replica:  []sqlbase.Need{{Privilege: "BACKUP_ADMIN", Why: "being cloned by another node's server"}},
		Unbound:  []string{"CONNECTION_ADMIN", "SUPER"},
		BySocket: "IDENTIFIED WITH auth_socket",
	}
}

const standsIn = "the marker of a term and the write probe, where the server turns their own account away"

// setDefiner is new in 8.2; before, SET_USER_ID did that and more.
const setDefiner = "SET_ANY_DEFINER"

// LeastPrivilegeSQL returns the statements that make Baton's accounts, for any version.
func LeastPrivilegeSQL(a db.Accounts) []string { return Privileges().LeastPrivilegeSQL(a) }

// Accounts implements db.Looker.
func (s *Server) CheckAccounts(ctx context.Context) ([]db.AccountFinding, error) {
	id, err := s.Identify(ctx)
	if err != nil {
		return nil, err
	}
	found, err := s.Server.Accounts(ctx, Privileges())
	if strings.HasPrefix(id.Version, "8.0.") {
		for i, f := range found {
			if f.Privilege == setDefiner {
				found[i].Privilege, found[i].FixSQL = "SET_USER_ID", strings.Replace(f.FixSQL, setDefiner, "SET_USER_ID", 1)
			}
		}
	}
	return found, err
}
