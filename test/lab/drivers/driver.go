package drivers

import (
	"fmt"
	"slices"
	"strings"
)

// A Driver is a way in which programs speak with the database: a driver, with a pool if
// that is how people use it.
type Driver struct {
	Name     string   // on command lines
	Title    string   // as people call it
	Language string   // whose program it runs in
	Advise   []string // the kinds of clients under which package advise has its settings; nil: it advises against it

	workers int
	ways    []string // the only ones that make sense; nil: all but the connector's own
}

// Drivers are all that are measured.
func Drivers() []Driver {
	all := []Driver{
		{Name: "hikari-mysql", Title: "HikariCP, MySQL Connector/J", Language: "java",
			Advise: []string{"hikari", "connectorj"}, workers: 2},
		{Name: "hikari-mariadb", Title: "HikariCP, MariaDB Connector/J", Language: "java",
			Advise: []string{"hikari", "mariadb-java"}, workers: 2},
		{Name: "druid-mysql", Title: "Druid, MySQL Connector/J", Language: "java",
			Advise: []string{"druid", "connectorj"}, workers: 2},
		{Name: "druid-mariadb", Title: "Druid, MariaDB Connector/J", Language: "java",
			Advise: []string{"druid", "mariadb-java"}, workers: 2},
		{Name: "tomcat-mysql", Title: "Tomcat JDBC, MySQL Connector/J", Language: "java",
			Advise: []string{"tomcat", "connectorj"}, workers: 2},
		{Name: "tomcat-mariadb", Title: "Tomcat JDBC, MariaDB Connector/J", Language: "java",
			Advise: []string{"tomcat", "mariadb-java"}, workers: 2},
		{Name: "pymysql", Title: "PyMySQL", Language: "python",
			Advise: []string{"pymysql"}},
		{Name: "mysqlclient", Title: "mysqlclient", Language: "python",
			Advise: []string{"mysqlclient"}},
		{Name: "sqlalchemy", Title: "SQLAlchemy with PyMySQL", Language: "python",
			Advise: []string{"sqlalchemy"}, workers: 2},
		{Name: "mysqli-request", Title: "PHP mysqli", Language: "php",
			Advise: []string{"mysqli"}},
		{Name: "mysqli-persistent", Title: "PHP mysqli, persistent", Language: "php"},
		{Name: "pdo-request", Title: "PHP PDO", Language: "php",
			Advise: []string{"pdo"}},
		{Name: "pdo-persistent", Title: "PHP PDO, persistent", Language: "php"},
		{Name: "node-mysql2", Title: "Node mysql2", Language: "node",
			Advise: []string{"mysql2"}, workers: 2},
		{Name: "ruby-mysql2", Title: "Ruby mysql2", Language: "ruby",
			Advise: []string{"ruby"}},
		{Name: "dbd-mysql", Title: "Perl DBD::mysql", Language: "perl",
			Advise: []string{"perl"}},
		{Name: "go-sql-driver", Title: "go-sql-driver/mysql", Language: "golang",
			Advise: []string{"go"}, workers: 2},
		{Name: "connector", Title: "Baton's connector for Go", Language: "golang",
			Advise: []string{"baton"}, workers: 2, ways: []string{"connector"}},
	}
	for i := range all {
		all[i].workers = max(all[i].workers, 1)
	}
	return all
}

// takes reports whether a driver is measured on a way in.
func (d Driver) takes(w Way) bool {
	if d.ways == nil {
		return !w.own
	}
	return slices.Contains(d.ways, w.Name)
}

// Only returns those of which the name contains one of the words; all if there are none.
func Only(words []string) ([]Driver, error) {
	if len(words) == 0 {
		return Drivers(), nil
	}
	var chosen []Driver
	matched := map[string]bool{}
	for _, d := range Drivers() {
		hit := false
		for _, w := range words {
			if strings.Contains(d.Name, w) {
				hit, matched[w] = true, true
			}
		}
		if hit {
			chosen = append(chosen, d)
		}
	}

	for _, w := range words {
		if !matched[w] {
			var names []string
			for _, d := range Drivers() {
				names = append(names, d.Name)
			}
			return nil, fmt.Errorf("no driver is called %q; there are %s", w, strings.Join(names, ", "))
		}
	}
	return chosen, nil
}
