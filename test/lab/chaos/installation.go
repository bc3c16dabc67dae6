package chaos

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab"
)

// A Server is a build of MySQL or MariaDB.
type Server struct {
	Program string `json:"program"`
	Flavor  string `json:"flavor"`
	Version string `json:"version"`
}

// FindServers identifies the given server binaries. Without any, it returns this machine's default
// server of each flavor.
func FindServers(programs []string) (servers []Server, err error) {
	if len(programs) == 0 {
		for _, name := range []string{flavor.MySQL, flavor.MariaDB} {
			if program, _, err := serverbin.Find(name); err == nil {
				programs = append(programs, program)
			}
		}
	}
	if len(programs) == 0 {
		return nil, errors.New("no MySQL or MariaDB server found: install one, or specify its path with --server")
	}
	for _, program := range programs {
		server, problem := identifyServer(program)
		if problem != nil {
			err = errors.Join(err, fmt.Errorf("server %s: %w; specify the path of mysqld or mariadbd with --server", program, problem))
		}
		servers = append(servers, server)
	}
	return servers, err
}

func identifyServer(program string) (Server, error) {
	path, err := exec.LookPath(program)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return Server{}, err
	}
	for _, name := range []string{flavor.MySQL, flavor.MariaDB} {
		if _, output, err := serverbin.CheckVersion(path, name); err == nil && serverbin.VersionNumber(output) != "" {
			return Server{path, name, serverbin.VersionNumber(output)}, nil
		}
	}
	return Server{}, errors.New("--version prints no server version")
}

// An Installation describes the cluster of a run.
type Installation struct {
	Server   Server   `json:"server"`
	Topology string   `json:"topology"`
	Features []string `json:"features"`
	// Options are the user's lines for the option file. They follow those of the features.
	Options []string `json:"options,omitempty"`
}

func (i Installation) String() string {
	return strings.Join(slices.Concat([]string{i.Server.Flavor + " " + i.Server.Version, i.Topology}, i.Features, i.Options), ", ")
}

var topologies = map[string]lab.Options{
	"three-servers": {},
	"witness":       {Witness: true},
	"two-sites":     {Sites: []string{"a", "a", "b"}},
	"three-sites":   {Sites: []string{"a", "b", "c"}},
	// A seed never chooses the following topologies. Choices.Topology selects them.
	"two-hosts":      {HostedWitness: true},
	"two-hosts-etcd": {Servers: 2, Store: lab.StoreExternal},
}

// TopologyNames returns the names of all topologies, sorted.
func TopologyNames() []string { return slices.Sorted(maps.Keys(topologies)) }

// A feature is a property of an installation that differs from the defaults.
type feature struct {
	name    string
	percent int // share of the installations that have it
	// Option lines, separated by spaces. If all is empty and a flavor has no lines, but the other
	// has, the feature does not exist on that flavor.
	all, mysql, mariadb string
	needsMySQL8         bool // MySQL 5.7 lacks it
	schema              string
}

// Features that need more than option lines and tables.
const (
	featureTLS         = "tls"
	featureOneDisk     = "one-disk"
	featureNoKey       = "no-primary-key"
	featureForeignKeys = "foreign-keys"
)

// features has options from public option files. docs/dev/chaos.md names the sources.
var features = []feature{
	{name: "log-directories", percent: 35, all: "log_bin={disk}/binlog/mysql-bin relay_log={disk}/relaylog/relay-bin"},
	{name: "innodb-directories", percent: 12,
		all: "innodb_data_home_dir={disk}/system innodb_log_group_home_dir={disk}/redo innodb_undo_directory={disk}/undo"},
	{name: "minimal-row-image", percent: 10, all: "binlog_row_image=MINIMAL"},
	{name: "compression", percent: 25, needsMySQL8: true,
		mysql: "binlog_transaction_compression=ON", mariadb: "log_bin_compress=ON log_bin_compress_min_len=10"},
	{name: "thread-pool", percent: 40, mariadb: "thread_handling=pool-of-threads"},
	{name: "read-committed", percent: 35, all: "transaction_isolation=READ-COMMITTED innodb_lock_wait_timeout=10"},
	{name: "query-comments", percent: 25, mysql: "binlog_rows_query_log_events=ON"},
	{name: "no-checksum", percent: 12, all: "binlog_checksum=NONE"},
	{name: "lax-sql-mode", percent: 20, all: "sql_mode=NO_UNSIGNED_SUBTRACTION character_set_server=utf8mb3"},
	{name: "small-packets", percent: 20, all: "max_allowed_packet=4M"},
	{name: "direct-io", percent: 25, all: "innodb_flush_method=O_DIRECT"},
	{name: "parallel-applier", percent: 25,
		mysql: "loose_slave_parallel_type=LOGICAL_CLOCK loose_slave_parallel_workers=16 loose_slave_preserve_commit_order=ON"},
	{name: "semi-sync-timeout", percent: 20,
		all:   "loose_rpl_semi_sync_master_enabled=ON loose_rpl_semi_sync_slave_enabled=ON loose_rpl_semi_sync_master_timeout=3000",
		mysql: "loose_rpl_semi_sync_source_enabled=ON loose_rpl_semi_sync_replica_enabled=ON loose_rpl_semi_sync_source_timeout=3000"},
	{name: "binlog-filter", percent: 4, all: "binlog_ignore_db=mysql"},
	{name: featureTLS, percent: 25, needsMySQL8: true}, // builds of 5.7 with yaSSL cannot use the lab's certificates
	{name: featureOneDisk, percent: 50},
	{name: "other-engines", percent: 15, schema: `CREATE TABLE countries (id INT PRIMARY KEY) ENGINE=MyISAM;
		INSERT INTO countries VALUES (1), (2); CREATE TABLE sessions (id INT PRIMARY KEY) ENGINE=MEMORY`},
	{name: featureNoKey, percent: 15, schema: "CREATE TABLE events (amount BIGINT)"},
	{name: "triggers", percent: 30, schema: `CREATE TABLE audit (id BIGINT AUTO_INCREMENT PRIMARY KEY, item BIGINT, at TIMESTAMP(6) NULL);
		CREATE TRIGGER audit_delete AFTER DELETE ON items FOR EACH ROW INSERT INTO audit (item, at) VALUES (OLD.id, NOW(6))`},
	{name: featureForeignKeys, percent: 20,
		schema: "CREATE TABLE parts (id BIGINT PRIMARY KEY, FOREIGN KEY (id) REFERENCES items (id) ON DELETE CASCADE)"},
}

func (f feature) optionsFor(s Server) []string {
	if s.Flavor == flavor.MySQL {
		return strings.Fields(f.all + " " + f.mysql)
	}
	return strings.Fields(f.all + " " + f.mariadb)
}

func (f feature) existsOn(s Server) bool {
	if f.needsMySQL8 && flavor.IsMySQL57(s.Version) {
		return false
	}
	return f.mysql+f.mariadb == "" || len(f.optionsFor(s)) > 0
}

func chooseInstallation(rng *rand.Rand, servers []Server) Installation {
	i := Installation{Server: choose(rng, servers...), Topology: choose(rng, "three-servers", "three-servers", "witness", "two-sites", "three-sites")}
	for _, f := range features {
		if rng.IntN(100) < f.percent && f.existsOn(i.Server) {
			i.Features = append(i.Features, f.name)
		}
	}
	return i
}

func (i Installation) has(feature string) bool { return slices.Contains(i.Features, feature) }

// labOptions returns the options of a lab with Baton's default settings, but without failover rate
// limits. It takes the lab's name, directory and binary from base.
func (i Installation) labOptions(base lab.Options) lab.Options {
	o := topologies[i.Topology]
	o.Name, o.Dir, o.Binary = base.Name, base.Dir, base.Binary
	o.Flavor, o.ServerBinary, o.Defaults, o.Disks = i.Server.Flavor, i.Server.Program, true, true
	o.Hardened, o.StateOnDisk = i.has(featureTLS), i.has(featureOneDisk)
	o.StateDisks = !o.StateOnDisk
	o.ExtraConfig = map[string]any{"automation": lab.UnlimitedFailovers()}
	for _, f := range features {
		if i.has(f.name) {
			o.Settings = append(o.Settings, f.optionsFor(i.Server)...)
		}
	}
	o.Settings = slices.Concat(o.Settings, i.Options, []string{"event_scheduler=ON"})
	return o
}
