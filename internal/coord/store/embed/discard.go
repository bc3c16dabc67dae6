package embed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// MoveDataAside renames the data directory and the member ID file of a stopped member by appending
// suffix. The node can then create a new store, or join a store as a new member. An interrupted
// call may be repeated.
func MoveDataAside(dataDir, suffix string) error {
	dataDir = filepath.Clean(dataDir)
	for _, path := range []string{dataDir, Options{DataDir: dataDir}.withDefaults().MarkerFile} {
		if err := os.Rename(path, path+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("move the data of the old store aside: %w", err)
		}
	}
	return atomicfile.Sync(filepath.Dir(dataDir))
}

// MoveDataBack undoes MoveDataAside, and deletes the member that was created in the meantime. It can
// be repeated after a crash.
func MoveDataBack(dataDir, suffix string) error {
	dataDir = filepath.Clean(dataDir)
	for _, path := range []string{dataDir, Options{DataDir: dataDir}.withDefaults().MarkerFile} {
		_, err := os.Lstat(path + suffix)
		if err == nil {
			err = errors.Join(os.RemoveAll(path), os.Rename(path+suffix, path))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("restore the data of the old store: %w", err)
		}
	}
	return atomicfile.Sync(filepath.Dir(dataDir))
}
