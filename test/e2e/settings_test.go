package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
)

// oddSettings are global settings that somebody's servers have, each for a reason. None
// of them keeps clients from writing.
var oddSettings = []string{
	// What sessions have unless they say otherwise.
	"sql_mode=ANSI_QUOTES,NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT,ORACLE,IGNORE_SPACE,NO_AUTO_VALUE_ON_ZERO",
	"autocommit=0", "completion_type=CHAIN", "transaction_isolation=SERIALIZABLE", "init_connect=SET NAMES latin1",
	"default_storage_engine=Aria", "default_time_zone=-11:00", "lc_messages=de_DE",
	"div_precision_increment=0", "group_concat_max_len=64",
	"skip_character_set_client_handshake=ON", "character_set_server=latin1", "collation_server=latin1_german2_ci",
	"max_statement_time=1", "lock_wait_timeout=1", "innodb_lock_wait_timeout=1", "wait_timeout=5", "interactive_timeout=5",
	"idle_transaction_timeout=2", "idle_write_transaction_timeout=2", "net_read_timeout=2",
	"net_write_timeout=2", "connect_timeout=2",
	"max_allowed_packet=16K", "tmp_table_size=1K", "query_cache_type=ON", "query_cache_size=1M", "low_priority_updates=ON",
	// What the server is like.
	"lower_case_table_names=1", "skip_show_database", "local_infile=OFF", "max_connections=60",
	"max_user_connections=30", "max_connect_errors=1",
	"default_password_lifetime=1", "disconnect_on_expired_password=ON", "max_password_errors=2",
	"thread_handling=pool-of-threads",
	"performance_schema=ON", "userstat=ON", "general_log=ON", "slow_query_log=ON", "long_query_time=0",
	"plugin_load_add=server_audit", "server_audit_logging=ON",
	// What it logs, and how it replicates.
	"gtid_domain_id=7", "binlog_row_image=MINIMAL", "log_bin_compress=ON", "binlog_checksum=NONE",
	"binlog_annotate_row_events=OFF", "max_binlog_size=1M", "expire_logs_days=1",
	"binlog_commit_wait_count=10", "binlog_commit_wait_usec=20000",
	"slave_parallel_mode=optimistic", "slave_compressed_protocol=ON", "slave_exec_mode=IDEMPOTENT", "relay_log=relay",
	"max_relay_log_size=4096", "relay_log_recovery=ON",
	"event_scheduler=ON",
}

// byStatement are those that no option file takes. A server that starts carries them out.
const byStatement = `SET GLOBAL sql_notes = 0;
SET GLOBAL sql_big_selects = 0;
SET GLOBAL max_join_size = 1000;
SET GLOBAL sql_auto_is_null = 1;
SET GLOBAL sql_safe_updates = 1;
`

// TestOddSettingsOfServers: Baton relies on none of them, and finds nothing wrong.
func TestOddSettingsOfServers(t *testing.T) {
	t.Parallel()
	needCopies(t, config.MariaDB)
	statements, keys := filepath.Join(t.TempDir(), "init.sql"), filepath.Join(t.TempDir(), "keys")
	for file, text := range map[string]string{statements: byStatement,
		keys: "1;" + strings.Repeat("0123456789abcdef", 4) + "\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	l := up(t, lab.Options{Defaults: true, Settings: append(oddSettings, "init_file="+statements,
		"plugin_load_add=file_key_management", "file_key_management_filename="+keys, "encrypt_binlog=ON",
		"innodb_encrypt_tables=ON", "encrypt_tmp_files=ON")})
	if err := l.Servers.Do(inTime(t), primaryOf(t, l), "CREATE TABLE app.ticks (id BIGINT PRIMARY KEY AUTO_INCREMENT) ENGINE=InnoDB",
		"CREATE EVENT app.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO app.ticks VALUES ()"); err != nil {
		t.Fatal(err)
	}
	for _, n := range l.DataNodes() {
		out, err := exec.CommandContext(inTime(t), "ip", "netns", "exec", "baton-"+l.Name+"-"+n, rig.binary, "--config",
			l.ConfigFile(n), "config", "check").Output()
		if err != nil || strings.Contains(string(out), "server") {
			t.Errorf("the check finds on %s, %v: %s", n, err, out)
		}
	}

	for _, fault := range []string{"switchover", "crash", "power"} {
		moved(t, drill(t, l, fault, ""))
	}
	primary := primaryOf(t, l)
	node := replicas(l, primary)[0]
	errant(t, l, node)
	baton(t, l, primary, "rejoin", node, "--reclone", "--yes")
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Error(err)
	}
}
