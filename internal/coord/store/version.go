package store

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/version"
)

// EtcdVersion returns the version of the etcd that is embedded in this program.
func EtcdVersion() string { return version.Version }

// CheckUpgradePath returns an error if etcd newVersion cannot use the data that oldVersion wrote.
// etcd upgrades by one minor version at a time and cannot be downgraded to an earlier minor
// version.
func CheckUpgradePath(oldVersion, newVersion string) error {
	var from, to struct{ major, minor int }
	for _, v := range []struct {
		text string
		into *struct{ major, minor int }
	}{{oldVersion, &from}, {newVersion, &to}} {
		if _, err := fmt.Sscanf(v.text, "%d.%d.", &v.into.major, &v.into.minor); err != nil {
			return fmt.Errorf("%q is not a valid store version", v.text)
		}
	}

	switch {
	case to == from, to.major == from.major && to.minor == from.minor+1:
		return nil
	case to.major < from.major, to.major == from.major && to.minor < from.minor:
		return fmt.Errorf("the embedded store has version %s and cannot read data written by %s: install a version of Baton that is no older than the running one", newVersion, oldVersion)
	case to.major > from.major:
		return fmt.Errorf("the embedded store has version %s and can upgrade only from the last %d.x, not from %s: install an earlier version of Baton first (see its changelog)", newVersion, from.major, oldVersion)
	}
	return fmt.Errorf("the embedded store has version %s and can upgrade only from %d.%d or later, not from %s: install an intermediate version of Baton first (see its changelog)", newVersion, to.major, to.minor-1, oldVersion)
}
