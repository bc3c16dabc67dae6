package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	// numberedLog matches binary logs and relay logs.
	numberedLog = regexp.MustCompile(`\.[0-9]{6,}$`)
	// systemFile matches the files directly in a data directory that belong to a copy.
	systemFile = regexp.MustCompile(`^(ibdata|undo|aria_log)|\.(ibd|ibu)$`)
	// redoLog matches the redo logs of MariaDB and MySQL.
	redoLog = regexp.MustCompile(`^(ib_logfile|#innodb_redo/)`)
)

// Bytes returns the size of all files in a directory, except for a reclone's work directory.
func Bytes(dir string) (int64, error) { return size(dir, func(string) bool { return true }) }

// CopyBytes returns the size of the files that a reclone copies from a data directory: no logs
// of any kind, no temporary tablespaces and no doublewrite files.
func CopyBytes(dir string) (int64, error) {
	return size(dir, func(path string) bool {
		top, _, nested := strings.Cut(path, "/")
		if !nested {
			return systemFile.MatchString(path)
		}
		return !strings.HasPrefix(top, "#") && !strings.HasPrefix(top, ".") && !numberedLog.MatchString(path)
	})
}

// RedoBytes returns the size of the redo log. It is not copied, but a server that starts from
// the copy creates its own.
func RedoBytes(dir string) (int64, error) { return size(dir, redoLog.MatchString) }

// size sums the files whose path, relative to dir, counts.
func size(dir string, counts func(path string) bool) (int64, error) {
	var n int64
	root := filepath.Clean(dir) + "/" // the slash follows a symbolic link
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		path = strings.TrimPrefix(path, root)
		switch {
		case isReserved(path) && d != nil && d.IsDir():
			return fs.SkipDir
		case errors.Is(err, fs.ErrNotExist):
			return nil // a running server has removed it
		case err != nil:
			return err
		case !d.Type().IsRegular() || !counts(path):
			return nil
		}

		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			n += info.Size()
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("measure %s: %w", dir, err)
	}
	return n, nil
}
