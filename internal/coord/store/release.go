package store

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/version"
)

// Release is the version of the store in this program.
func Release() string { return version.Version }

// MayFollow says why a store of one release cannot go on with what another one has left:
// it upgrades over one minor version at a time, and goes back over none.
func MayFollow(before, after string) error {
	var was, is struct{ major, minor int }
	for _, v := range []struct {
		text string
		into *struct{ major, minor int }
	}{{before, &was}, {after, &is}} {
		if _, err := fmt.Sscanf(v.text, "%d.%d.", &v.into.major, &v.into.minor); err != nil {
			return fmt.Errorf("%q is no version of the store", v.text)
		}
	}

	switch {
	case is == was, is.major == was.major && is.minor == was.minor+1:
		return nil
	case is.major < was.major, is.major == was.major && is.minor < was.minor:
		return fmt.Errorf("its store is of version %s, and cannot read what %s has written: install a version of Baton that is no older than the one that runs", after, before)
	case is.major > was.major:
		return fmt.Errorf("its store is of version %s, and takes over from the last %d.x alone, not from %s: install an earlier version of Baton first (see its changelog)", after, was.major, before)
	}
	return fmt.Errorf("its store is of version %s, and takes over from %d.%d at the earliest, not from %s: install a version of Baton in between first (see its changelog)", after, is.major, is.minor-1, before)
}
