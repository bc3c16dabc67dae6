package generate

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/netip"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/config"
)

// OptionFileName is the server's option file among the files of a node. It belongs
// among the server's, not into /etc/baton.
const OptionFileName = "server.cnf"

// Option is one line of a database server's option file that Baton needs.
type Option struct {
	Name, Value string
	// Why is for the person who reads the file.
	Why string
	// Takes says when a changed value takes effect.
	Takes Effect
	// Enough are other values that will do.
	Enough []string
	// Variable is there if the plugin that the option loads is; Install is the
	// statement that loads it into a running server, for good.
	Variable, Install string
}

// Effect is when a changed option takes effect.
type Effect int

// The effects.
const (
	AtOnce    Effect = iota // SET GLOBAL
	AtRestart               // the server has to be restarted for it
	AtStart                 // it only says how the server comes up; nothing has to be restarted
)

// ServerOptions are those that a server of a flavor needs, which listens at address.
func ServerOptions(flavor string, address netip.Addr) []Option {
	all := []Option{
		{Name: "server_id", Value: strconv.FormatUint(uint64(ServerID(address)), 10),
			Why: "a number of its own; this one is made from its address"},
		{Name: "bind_address", Value: "*", Takes: AtRestart, Enough: []string{"0.0.0.0", "::", ""},
			Why: "clients come by addresses that move to this host"},
		{Name: "log_bin", Value: "mysql-bin", Takes: AtRestart, Enough: []string{"ON"}, Why: "the others replicate from it"},
		{Name: "binlog_format", Value: "ROW", Why: "every server comes to the same data"},
		{Name: "sync_binlog", Value: "1", Why: "nothing acknowledged is lost when power fails"},
		{Name: "max_binlog_size", Value: "64M", Takes: AtStart,
			Why: "commits wait while the primary searches one file for a replica's position"},
	}

	if flavor == config.MySQL {
		return append(all, []Option{
			{Name: "innodb_flush_log_at_trx_commit", Value: "1", Why: "likewise"},
			{Name: "log_replica_updates", Value: "ON", Takes: AtRestart, Why: "any server can become the primary"},
			{Name: "gtid_mode", Value: "ON", Takes: AtRestart,
				Why: "servers are compared by the identifiers of their transactions"},
			{Name: "enforce_gtid_consistency", Value: "ON", Takes: AtRestart, Why: "gtid_mode needs it"},
			{Name: "replicate_same_server_id", Value: "ON", Takes: AtStart,
				Why: "a server takes back what it once wrote and has lost"},
			{Name: "relay_log_recovery", Value: "OFF", Takes: AtStart, Why: "what was received survives a restart"},
			{Name: "plugin_load_add", Value: "semisync_source.so", Why: "commits wait until a replica has them",
				Variable: "rpl_semi_sync_source_enabled",
				Install:  "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'"},
			{Name: "plugin_load_add", Value: "semisync_replica.so", Why: "likewise",
				Variable: "rpl_semi_sync_replica_enabled",
				Install:  "INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'"},
			{Name: "plugin_load_add", Value: "mysql_clone.so", Why: "a server can get a copy of another one's data",
				Variable: "clone_autotune_concurrency", Install: "INSTALL PLUGIN clone SONAME 'mysql_clone.so'"},
			{Name: "super_read_only", Value: "ON", Takes: AtStart,
				Why: "it comes up harmless; Baton makes the primary writable"},
			{Name: "skip_replica_start", Value: "ON", Takes: AtStart, Why: "Baton says whom it follows"},
		}...)
	}

	return append(all, []Option{
		// With 1 the end of a commit is not synced, as the binary log has it. But with
		// init_rpl_role = SLAVE recovery takes what lacks its end off that log, and after a
		// power loss of all hosts no replica has it either.
		{Name: "innodb_flush_log_at_trx_commit", Value: "3", Why: "likewise, if all hosts fail at once"},
		{Name: "log_slave_updates", Value: "ON", Takes: AtRestart, Why: "any server can become the primary"},
		{Name: "gtid_strict_mode", Value: "ON", Why: "a server's position says what it has"},
		{Name: "slave_parallel_threads", Value: "8", Takes: AtStart,
			Why: "a replica keeps up with many clients, and so takes over at once"},
		{Name: "read_only", Value: "ON", Takes: AtStart, Why: "it comes up harmless; Baton makes the primary writable"},
		{Name: "skip_slave_start", Value: "ON", Takes: AtStart, Why: "Baton says whom it follows"},
		// Versions before 10.6.19 and the like do not know it, and do not need it.
		{Name: "loose_init_rpl_role", Value: "SLAVE", Takes: AtStart,
			Why: "a crashed primary drops what no replica has received, and follows"},
	}...)
}

// ServerID makes a number from an address, as no other host of a network has it.
func ServerID(a netip.Addr) uint32 {
	a = a.Unmap()
	id := crc32.ChecksumIEEE(a.AsSlice())
	if a.Is4() {
		b := a.As4()
		id = binary.BigEndian.Uint32(b[:])
	}
	return max(id, 1) // a server with the number 0 takes no part in replication
}

// OptionFile is the text of an option file.
func OptionFile(options []Option) []byte {
	var b strings.Builder
	b.WriteString("# What Baton needs of this server. Written by baton.\n[mysqld]\n")
	for _, o := range options {
		line := o.Name + " = " + o.Value
		fmt.Fprintf(&b, "%-44s # %s\n", line, o.Why)
	}
	return []byte(b.String())
}
