// Package drivers returns the database driver for a server flavor.
//
// An unknown flavor is an error; the package never guesses. All code that needs a driver gets it
// here, so a new flavor has to be registered only once.
package drivers

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/mariadb"
	"github.com/baton-db/baton/internal/db/mysql"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// Driver contains the entry points of the driver for one server flavor.
type Driver struct {
	// Open returns a handle for a server. It does not connect yet.
	Open func(db.Config) (db.Server, error)
	// AccountSQL returns the statements that create Baton's accounts with the minimum privileges.
	AccountSQL func(db.Accounts) []string
	// Privileges lists the privileges that Baton's accounts need.
	Privileges sqlbase.Privileges
}

func driversByFlavor() map[string]Driver {
	return map[string]Driver{
		flavor.MariaDB: {func(c db.Config) (db.Server, error) { return mariadb.Open(c) }, mariadb.LeastPrivilegeSQL, mariadb.Privileges()},
		flavor.MySQL:   {func(c db.Config) (db.Server, error) { return mysql.Open(c) }, mysql.LeastPrivilegeSQL, mysql.Privileges()},
	}
}

// ForFlavor returns the driver for a flavor, or an error if the flavor is unknown.
func ForFlavor(flavor string) (Driver, error) {
	d, ok := driversByFlavor()[flavor]
	if !ok {
		return Driver{}, fmt.Errorf("unknown server flavor %q; the supported flavors are %s", flavor,
			strings.Join(slices.Sorted(maps.Keys(driversByFlavor())), " and "))
	}
	return d, nil
}
