// Package flavor identifies the supported database servers and classifies their login errors.
//
// On the first connection to a server, callers send Question, which every server of the protocol
// accepts, and pass the result to Judge. Nothing else may be concluded about a server that Judge
// rejects, because its responses to other queries may have a different meaning.
//
// Login errors are classified by error number only. A rejected login is still a response, so it is
// no evidence that the server has failed.
package flavor

import (
	"fmt"
	"strconv"
	"strings"
)

// The flavors of servers, as the configuration names them.
const (
	MariaDB = "mariadb"
	MySQL   = "mysql"
)

// Question reads what Judge needs, in rows of Variable_name and Value.
const Question = `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'gtid_strict_mode',
	'wsrep_on', 'wsrep_provider', 'group_replication_group_name', 'binlog_storage_engine')`

// Error refuses a server.
type Error struct {
	Server string // "MySQL 5.7.44"
	Why    string // "Baton needs 8.0.26 or later"
	Shown  string // the statement that shows it
	Mend   string
}

func (e *Error) Error() string { return e.Server + " is not supported: " + e.Why }

// release is the number of a version, such as 10.5.9.
type release [3]int

func (r release) String() string { return fmt.Sprintf("%d.%d.%d", r[0], r[1], r[2]) }

// floor is the oldest release of a flavor that has what Baton says to it.
type floor struct {
	name  string
	least release
	why   string
}

func floorOf(flavor string) floor {
	if flavor == MariaDB {
		return floor{"MariaDB", release{10, 5, 9}, "the privilege `SLAVE MONITOR`"}
	}
	return floor{"MySQL", release{8, 0, 26}, "semi-synchronous replication with `source` and `replica` in its names"}
}

// lookalikes speak the protocol, call themselves MySQL of some version, and replicate
// in ways of their own.
func lookalikes() []lookalike {
	return []lookalike{{"tidb", "TiDB"}, {"oceanbase", "OceanBase"}, {"vitess", "Vitess"},
		{"-cluster", "MySQL NDB Cluster"}}
}

// lookalike is known by a sign in its version.
type lookalike struct{ sign, name string }

// FlavorOf tells a server's flavor by its answer to Question.
func FlavorOf(answer map[string]string) string {
	if _, has := answer["gtid_strict_mode"]; has || strings.Contains(answer["version"], "MariaDB") {
		return MariaDB
	}
	return MySQL
}

// Judge returns an *Error for a server that Baton cannot manage, nil for others.
func Judge(answer map[string]string) error {
	version := answer["version"]
	f := floorOf(FlavorOf(answer))
	for _, l := range lookalikes() {
		if strings.Contains(strings.ToLower(version), l.sign) {
			return &Error{Server: l.name + " (" + version + ")", Why: "it replicates in a way of its own",
				Shown: "SELECT VERSION()", Mend: "use MariaDB or MySQL"}
		}
	}

	is := parse(version)
	server := f.name + " " + is.String()
	switch {
	case older(is, f.least):
		return &Error{Server: server, Why: "Baton needs " + f.least.String() + " or later",
			Shown: "SELECT VERSION()", Mend: "upgrade it first"}
	case strings.EqualFold(answer["wsrep_on"], "ON") && answer["wsrep_provider"] != "" &&
		answer["wsrep_provider"] != "none":
		return &Error{Server: server + " with Galera", Why: "Galera decides by itself which servers take writes",
			Shown: "SELECT @@global.wsrep_on, @@global.wsrep_provider",
			Mend:  "use asynchronous or semi-synchronous replication: write wsrep_on = OFF into its option file and restart it"}

	case strings.EqualFold(answer["binlog_storage_engine"], "innodb"):
		return &Error{Server: server + " with its binary log in InnoDB",
			Why: "commits would not wait for replicas before others see them", Shown: "SELECT @@global.binlog_storage_engine",
			Mend: "remove binlog_storage_engine from its option file and restart it"}
	case answer["group_replication_group_name"] != "":
		return &Error{Server: server + " with Group Replication", Why: "the group elects its primary by itself",
			Shown: "SELECT @@global.group_replication_group_name",
			Mend:  "use asynchronous or semi-synchronous replication: STOP GROUP_REPLICATION, UNINSTALL PLUGIN group_replication, and remove its settings from the option file"}
	}

	return nil
}

// parse reads the number at the beginning of a version, such as 10.11.6-MariaDB-log.
// Some servers say 5.5.5- in front of it, for old replicas.
func parse(version string) (r release) {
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

// NeedsInitRole reports whether a MariaDB server throws away what no replica received,
// when it recovers from a crash, only with init_rpl_role = SLAVE. (Its manual,
// "Semisynchronous Replication".)
func NeedsInitRole(flavor, version string) bool {
	if flavor != MariaDB {
		return false
	}
	is := parse(version)
	for _, since := range []release{{10, 6, 19}, {10, 11, 9}, {11, 1, 6}, {11, 2, 5}, {11, 4, 3}} {
		if is[0] == since[0] && is[1] == since[1] {
			return !older(is, since)
		}
	}
	return !older(is, release{11, 4, 3})
}

func older(a, b release) bool {
	for i := range a {
		if a[i] != b[i] {
			return a[i] < b[i]
		}
	}
	return false
}
