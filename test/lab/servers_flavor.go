package lab

import (
	"github.com/baton-db/baton/internal/config"
)

// words are what a lab says to servers of one flavor where the flavors differ.
type words struct {
	called   string // the flavor's name for people
	section  string // of an option file, for the servers
	shared   string // settings that servers need which share a machine
	settings string // more of them, unless the lab has those of users

	stop, start, status string // of replication
	timeout             string // variable: after how many silent seconds a replica connects anew
	changeSource        string // with source, port, user and password to fill in
	position            string // query: what the server has
	await               string // query: 0 once the server has a position, to fill in

	source, replica string   // the roles in statements and variable names
	readOnly        string   // variable that stops the writes of applications
	demote          []string // statements that a former primary needs before it replicates

	client, dump, binlog string // programs
	dumpArgs, loaderArgs []string
}

// words are those of the lab's flavor.
func (l *Layout) words() words {
	if l.Flavor == config.MySQL {
		return words{
			called: "MySQL", section: "[mysqld]\n", shared: mysqlShared, settings: mysqlSettings,
			stop: "STOP REPLICA", start: "START REPLICA", status: "SHOW REPLICA STATUS", timeout: "replica_net_timeout",
			changeSource: "CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%d, SOURCE_USER='%s', SOURCE_PASSWORD='%s', " +
				"SOURCE_AUTO_POSITION=1, GET_SOURCE_PUBLIC_KEY=1, SOURCE_CONNECT_RETRY=1, SOURCE_HEARTBEAT_PERIOD=0.5",
			position: "SELECT @@gtid_executed", await: "SELECT WAIT_FOR_EXECUTED_GTID_SET('%s', 1)",
			source: "source", replica: "replica", readOnly: "super_read_only",
			client: "mysql", dump: "mysqldump", binlog: "mysqlbinlog", dumpArgs: []string{"--set-gtid-purged=ON"},
			// A dump says SET GTID_PURGED, which super_read_only does not let in.
			loaderArgs: []string{"--skip-super-read-only"},
		}
	}
	return words{
		called: "MariaDB", section: "[mariadbd]\n", shared: mariadbShared, settings: mariadbSettings,
		stop: "STOP SLAVE", start: "START SLAVE", status: "SHOW SLAVE STATUS", timeout: "slave_net_timeout",
		changeSource: "CHANGE MASTER TO MASTER_HOST='%s', MASTER_PORT=%d, MASTER_USER='%s', MASTER_PASSWORD='%s', " +
			"MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=1, MASTER_HEARTBEAT_PERIOD=0.5",
		position: "SELECT @@gtid_binlog_pos", await: "SELECT MASTER_GTID_WAIT('%s', 1)",
		source: "master", replica: "slave", readOnly: "read_only", demote: []string{"SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos"},
		client: "mariadb", dump: "mariadb-dump", binlog: "mariadb-binlog", dumpArgs: []string{"--gtid", "--master-data=1"},
	}
}

// Servers that share a machine are small, and have no file that is every server's.
const (
	mariadbShared = `user=root
key_buffer_size=1M
innodb_buffer_pool_size=32M
innodb_log_file_size=16M
aria_pagecache_buffer_size=8M
`
	// MySQL keeps much of a small buffer pool free and for itself.
	mysqlShared = `user=root
key_buffer_size=1M
innodb_buffer_pool_size=64M
innodb_lru_scan_depth=128
loose_innodb_redo_log_capacity=32M
performance_schema_digests_size=0
performance_schema_error_size=0
max_digest_length=0
mysqlx=OFF
secure_file_priv=NULL
`
)

// commonSettings are quick, and survive a kill: what has been
// written is in the kernel's cache. They would not survive a real power cut;
// in a lab even a host without power keeps its kernel.
const commonSettings = `skip_name_resolve=ON
max_connections=200
log_bin=binlog
binlog_format=ROW
event_scheduler=ON
sync_binlog=0
innodb_flush_log_at_trx_commit=2
innodb_buffer_pool_dump_at_shutdown=OFF
innodb_buffer_pool_load_at_startup=OFF
innodb_fast_shutdown=1
character_set_server=utf8mb4
`

const mariadbSettings = commonSettings + `extra_port=3307
extra_max_connections=10
read_only=ON
skip_slave_start=ON
log_slave_updates=ON
gtid_strict_mode=ON
init_rpl_role=SLAVE
performance_schema=OFF
`

const mysqlSettings = commonSettings + `admin_address=127.0.0.1
admin_port=3307
super_read_only=ON
skip_replica_start=ON
log_replica_updates=ON
gtid_mode=ON
enforce_gtid_consistency=ON
replicate_same_server_id=ON
relay_log_recovery=OFF
plugin_load_add=semisync_source.so
plugin_load_add=semisync_replica.so
plugin_load_add=mysql_clone.so
innodb_doublewrite=OFF
`
