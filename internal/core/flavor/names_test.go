package flavor

import (
	"maps"
	"testing"
)

func TestNameTranslator_ResultDependsOnVersionAndSemiSyncPlugins(t *testing.T) {
	const statements = "STOP REPLICA; SET rpl_semi_sync_source_wait_no_replica = 1, rpl_semi_sync_replica_enabled = 1"
	for _, tt := range []struct {
		version string
		plugins []string
		want    string
	}{
		{"8.0.36", nil, statements},
		{"8.0.36", []string{"source", "replica"}, statements},
		{"8.4.2", []string{"master"}, "STOP REPLICA; SET rpl_semi_sync_master_wait_no_slave = 1, rpl_semi_sync_slave_enabled = 1"},
		{"8.0.36", []string{"source", "slave"}, "STOP REPLICA; SET rpl_semi_sync_source_wait_no_replica = 1, rpl_semi_sync_slave_enabled = 1"},
		{"8.0.26", nil, statements},
		{"8.0.25-15", nil, "STOP SLAVE; SET rpl_semi_sync_master_wait_no_slave = 1, rpl_semi_sync_slave_enabled = 1"},
		{"5.7.44-log", nil, "STOP SLAVE; SET rpl_semi_sync_master_wait_no_slave = 1, rpl_semi_sync_slave_enabled = 1"},
	} {
		variables := map[string]string{"version": tt.version}
		for _, role := range tt.plugins {
			variables["rpl_semi_sync_"+role+"_enabled"] = "OFF"
		}
		if got := TranslatorForServer(variables).Translate(statements); got != tt.want {
			t.Errorf("%s with %v: got %q, want %q", tt.version, tt.plugins, got, tt.want)
		}
	}
}

func TestNameTranslator_UsesOldOptionsButCurrentTablesForEarlyMySQL80(t *testing.T) {
	got := TranslatorForVersion("8.0.19").Translate("GET_SOURCE_PUBLIC_KEY skip_replica_start performance_schema.data_lock_waits innodb_tablespaces")
	if want := "GET_MASTER_PUBLIC_KEY skip_slave_start performance_schema.data_lock_waits innodb_tablespaces"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNameTranslator_LeavesQuotedTextUnchanged(t *testing.T) {
	const values = ` = 'SOURCE_ \' replica_ '' STOP REPLICA \\', `
	got := TranslatorForVersion("5.7.44").Translate("CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD" + values + "SOURCE_PORT = `replica_1`")
	if want := "CHANGE MASTER TO MASTER_PASSWORD" + values + "MASTER_PORT = `replica_1`"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAddCurrentNameAliases_ListsValuesUnderOldAndCurrentNames(t *testing.T) {
	got := AddCurrentNameAliases(map[string]string{"rpl_semi_sync_master_wait_for_slave_count": "2", "Exec_Master_Log_Pos": "4", "port": "3306"})
	want := map[string]string{"rpl_semi_sync_master_wait_for_slave_count": "2", "rpl_semi_sync_source_wait_for_replica_count": "2",
		"Exec_Master_Log_Pos": "4", "Exec_Source_Log_Pos": "4", "port": "3306"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
