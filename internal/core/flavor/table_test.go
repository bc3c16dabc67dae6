package flavor

import (
	"fmt"
	"strings"
)

// table writes as Markdown which servers are supported, for docs/install.md.
func table() string {
	mariadb, mysql := floorOf(MariaDB), floorOf(MySQL)
	var b strings.Builder
	b.WriteString("| server | state |\n|---|---|\n")
	for _, row := range [][2]string{
		{"MariaDB 10.11 and 11.8, MySQL 8.0, 8.4 and 9.7", "**tested**"},
		{"other MariaDB from " + mariadb.least.String() + " on, other MySQL from " + mysql.least.String() +
			" on, Percona Server", "should work; not tested"},
		{"MariaDB before " + mariadb.least.String(), "refused: it lacks " + mariadb.why},
		{"MySQL before " + mysql.least.String(), "refused: it lacks " + mysql.why},
		{"Galera, Percona XtraDB Cluster, Group Replication, InnoDB Cluster",
			"refused: they decide by themselves which servers take writes"},
		{"MariaDB with `binlog_storage_engine = innodb`",
			"refused: its commits cannot wait for replicas before others see them"},
		{names(), "refused: they replicate in ways of their own"},
	} {
		fmt.Fprintf(&b, "| %s | %s |\n", row[0], row[1])
	}
	return b.String()
}

func names() string {
	var all []string
	for _, l := range lookalikes() {
		all = append(all, l.name)
	}
	return strings.Join(all, ", ")
}
