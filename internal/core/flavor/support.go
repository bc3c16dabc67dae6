// Package flavor identifies the supported database servers and classifies their login errors.
//
// On the first connection to a server, callers send IdentifyQuery, which every server with the
// MySQL protocol accepts, and pass the result to CheckSupported. Callers must conclude nothing else
// about a server that CheckSupported rejects, because its responses to other queries may have a
// different meaning.
//
// Login errors are classified by error number only. A rejected login is still a response, so it is
// not evidence that the server has failed.
package flavor

import (
	"fmt"
	"strconv"
	"strings"
)

// The server flavors, as named in the configuration.
const (
	MariaDB = "mariadb"
	MySQL   = "mysql"
)

// IdentifyQuery is the SQL query that reads the variables that CheckSupported needs. Its result has
// the columns Variable_name and Value.
const IdentifyQuery = `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'gtid_strict_mode',
	'wsrep_on', 'wsrep_provider', 'group_replication_group_name', 'binlog_storage_engine')`

// UnsupportedServerError reports a server that Baton does not support.
type UnsupportedServerError struct {
	Server         string // the product and version, for example "MySQL 5.6.51"
	Why            string // the reason, for example "Baton needs 5.7.20 or later"
	CheckStatement string // an SQL statement that shows the problem
	Remedy         string
}

func (e *UnsupportedServerError) Error() string { return e.Server + " is not supported: " + e.Why }

// serverVersion is a three-part version number, such as 10.5.9.
type serverVersion [3]int

func (r serverVersion) String() string { return fmt.Sprintf("%d.%d.%d", r[0], r[1], r[2]) }

// versionRequirement is the oldest release of a flavor that has the features Baton needs.
type versionRequirement struct {
	name    string
	version serverVersion
	why     string
}

func versionRequirementOf(flavor string) versionRequirement {
	if flavor == MariaDB {
		return versionRequirement{"MariaDB", serverVersion{10, 5, 9}, "the privilege `SLAVE MONITOR`"}
	}
	return versionRequirement{"MySQL", serverVersion{5, 7, 20}, "lossless semi-sync replication (before 5.7) or later fixes to replication"}
}

// oldestSupportedMySQL8 returns the oldest MySQL 8 release on which Baton is tested. The privileges,
// options and clone plugin that Baton uses on 8.0 were added between 8.0.14 and 8.0.17.
func oldestSupportedMySQL8() serverVersion { return serverVersion{8, 0, 19} }

// incompatibleProducts returns the products that use the MySQL protocol and report a MySQL version,
// but use their own replication mechanism.
func incompatibleProducts() []incompatibleProduct {
	return []incompatibleProduct{{"tidb", "TiDB"}, {"oceanbase", "OceanBase"}, {"vitess", "Vitess"},
		{"-cluster", "MySQL NDB Cluster"}}
}

// incompatibleProduct is a product that uses the MySQL protocol but that Baton does not support. It
// is recognized by a substring of its version string.
type incompatibleProduct struct{ versionMarker, name string }

// FlavorOf returns a server's flavor from the result of IdentifyQuery.
func FlavorOf(variables map[string]string) string {
	if _, has := variables["gtid_strict_mode"]; has || strings.Contains(variables["version"], "MariaDB") {
		return MariaDB
	}
	return MySQL
}

// CheckSupported returns an *UnsupportedServerError if Baton cannot manage the server, and
// otherwise nil.
func CheckSupported(variables map[string]string) error {
	version := variables["version"]
	f := versionRequirementOf(FlavorOf(variables))
	for _, l := range incompatibleProducts() {
		if strings.Contains(strings.ToLower(version), l.versionMarker) {
			return &UnsupportedServerError{Server: l.name + " (" + version + ")", Why: "it uses its own replication mechanism",
				CheckStatement: "SELECT VERSION()", Remedy: "use MariaDB or MySQL"}
		}
	}

	actual := parseVersion(version)
	if f.name == "MySQL" && !isOlderVersion(actual, serverVersion{5, 8}) {
		f.version = oldestSupportedMySQL8()
	}
	server := f.name + " " + actual.String()
	switch {
	case isOlderVersion(actual, f.version):
		return &UnsupportedServerError{Server: server, Why: "Baton needs " + f.version.String() + " or later",
			CheckStatement: "SELECT VERSION()", Remedy: "upgrade it first"}
	case strings.EqualFold(variables["wsrep_on"], "ON") && variables["wsrep_provider"] != "" &&
		variables["wsrep_provider"] != "none":
		return &UnsupportedServerError{Server: server + " with Galera", Why: "Galera decides by itself which servers take writes",
			CheckStatement: "SELECT @@global.wsrep_on, @@global.wsrep_provider",
			Remedy:         "use asynchronous or semi-synchronous replication: set wsrep_on = OFF in its option file and restart it"}

	case strings.EqualFold(variables["binlog_storage_engine"], "innodb"):
		return &UnsupportedServerError{Server: server + " with its binary log in InnoDB",
			Why: "commits would not wait for replicas before others see them", CheckStatement: "SELECT @@global.binlog_storage_engine",
			Remedy: "remove binlog_storage_engine from its option file and restart it"}
	case variables["group_replication_group_name"] != "":
		return &UnsupportedServerError{Server: server + " with Group Replication", Why: "the group elects its primary by itself",
			CheckStatement: "SELECT @@global.group_replication_group_name",
			Remedy:         "use asynchronous or semi-synchronous replication: STOP GROUP_REPLICATION, UNINSTALL PLUGIN group_replication, and remove its settings from the option file"}
	}

	return nil
}

// parseVersion parses the number at the start of a version string, such as 10.11.6-MariaDB-log. It
// skips the prefix 5.5.5-, which some servers add for compatibility with old replicas.
func parseVersion(version string) (r serverVersion) {
	if rest, old := strings.CutPrefix(version, "5.5.5-"); old {
		version = rest
	}
	for i := range r {
		digits := len(version) - len(strings.TrimLeft(version, "0123456789"))
		r[i], _ = strconv.Atoi(version[:digits])
		if version = version[digits:]; !strings.HasPrefix(version, ".") {
			break
		}
		version = version[1:]
	}
	return r
}

// NeedsInitRplRole reports whether a MariaDB server needs init_rpl_role = SLAVE to discard, during
// crash recovery, the transactions that no replica received. See "Semisynchronous Replication" in
// the MariaDB manual.
func NeedsInitRplRole(flavor, version string) bool {
	if flavor != MariaDB {
		return false
	}
	actual := parseVersion(version)
	for _, since := range []serverVersion{{10, 6, 19}, {10, 11, 9}, {11, 1, 6}, {11, 2, 5}, {11, 4, 3}} {
		if actual[0] == since[0] && actual[1] == since[1] {
			return !isOlderVersion(actual, since)
		}
	}
	return !isOlderVersion(actual, serverVersion{11, 4, 3})
}

func isOlderVersion(a, b serverVersion) bool {
	for i := range a {
		if a[i] != b[i] {
			return a[i] < b[i]
		}
	}
	return false
}
