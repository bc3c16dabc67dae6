package drivers

import (
	"fmt"
	"slices"
	"strings"
)

// A Driver is a database driver to measure, combined with a connection pool if applications
// typically use one.
type Driver struct {
	Name        string   // name used on the command line
	Title       string   // display name
	Language    string   // language of the program that runs the driver
	AdviceKinds []string // client kinds in package advise; nil if Baton advises against this driver

	workers       int
	accessMethods []string // supported access methods; nil means all except the Go connector's
}

// AllDrivers returns all drivers that can be measured.
func AllDrivers() []Driver {
	all := []Driver{
		{Name: "hikari-mysql", Title: "HikariCP, MySQL Connector/J", Language: "java",
			AdviceKinds: []string{"hikari", "connectorj"}, workers: 2},
		{Name: "hikari-mariadb", Title: "HikariCP, MariaDB Connector/J", Language: "java",
			AdviceKinds: []string{"hikari", "mariadb-java"}, workers: 2},
		{Name: "druid-mysql", Title: "Druid, MySQL Connector/J", Language: "java",
			AdviceKinds: []string{"druid", "connectorj"}, workers: 2},
		{Name: "druid-mariadb", Title: "Druid, MariaDB Connector/J", Language: "java",
			AdviceKinds: []string{"druid", "mariadb-java"}, workers: 2},
		{Name: "tomcat-mysql", Title: "Tomcat JDBC, MySQL Connector/J", Language: "java",
			AdviceKinds: []string{"tomcat", "connectorj"}, workers: 2},
		{Name: "tomcat-mariadb", Title: "Tomcat JDBC, MariaDB Connector/J", Language: "java",
			AdviceKinds: []string{"tomcat", "mariadb-java"}, workers: 2},
		{Name: "pymysql", Title: "PyMySQL", Language: "python",
			AdviceKinds: []string{"pymysql"}},
		{Name: "mysqlclient", Title: "mysqlclient", Language: "python",
			AdviceKinds: []string{"mysqlclient"}},
		{Name: "sqlalchemy", Title: "SQLAlchemy with PyMySQL", Language: "python",
			AdviceKinds: []string{"sqlalchemy"}, workers: 2},
		{Name: "mysqli-request", Title: "PHP mysqli", Language: "php",
			AdviceKinds: []string{"mysqli"}},
		{Name: "mysqli-persistent", Title: "PHP mysqli, persistent", Language: "php"},
		{Name: "pdo-request", Title: "PHP PDO", Language: "php",
			AdviceKinds: []string{"pdo"}},
		{Name: "pdo-persistent", Title: "PHP PDO, persistent", Language: "php"},
		{Name: "node-mysql2", Title: "Node mysql2", Language: "node",
			AdviceKinds: []string{"mysql2"}, workers: 2},
		{Name: "ruby-mysql2", Title: "Ruby mysql2", Language: "ruby",
			AdviceKinds: []string{"ruby"}},
		{Name: "dbd-mysql", Title: "Perl DBD::mysql", Language: "perl",
			AdviceKinds: []string{"perl"}},
		{Name: "go-sql-driver", Title: "go-sql-driver/mysql", Language: "golang",
			AdviceKinds: []string{"go"}, workers: 2},
		{Name: "connector", Title: "Baton's connector for Go", Language: "golang",
			AdviceKinds: []string{"baton"}, workers: 2, accessMethods: []string{"connector"}},
	}
	for i := range all {
		all[i].workers = max(all[i].workers, 1)
	}
	return all
}

// supports reports whether the driver is measured with the access method.
func (d Driver) supports(w AccessMethod) bool {
	if d.accessMethods == nil {
		return !w.connectorOnly
	}
	return slices.Contains(d.accessMethods, w.Name)
}

// SelectDrivers returns the drivers whose name contains one of the words, or all drivers if words
// is empty.
func SelectDrivers(words []string) ([]Driver, error) {
	if len(words) == 0 {
		return AllDrivers(), nil
	}
	var chosen []Driver
	matched := map[string]bool{}
	for _, d := range AllDrivers() {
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
			for _, d := range AllDrivers() {
				names = append(names, d.Name)
			}
			return nil, fmt.Errorf("no driver name contains %q; the drivers are %s", w, strings.Join(names, ", "))
		}
	}
	return chosen, nil
}
