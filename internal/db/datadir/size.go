package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	// numberedLogPattern matches binary logs and relay logs.
	numberedLogPattern = regexp.MustCompile(`\.[0-9]{6,}$`)
	// systemFilePattern matches the top-level files of a data directory that a copy includes.
	systemFilePattern = regexp.MustCompile(`^(ibdata|undo|aria_log)|\.(ibd|ibu)$`)
	// redoLogPattern matches the redo logs of MariaDB and MySQL.
	redoLogPattern = regexp.MustCompile(`^(ib_logfile|#innodb_redo/)`)
)

// TotalBytes returns the size of all files in a directory, except for a reclone's work directory.
func TotalBytes(dir string) (int64, error) {
	return sumFileSizes(dir, func(string) bool { return true })
}

// BytesToCopy returns the size of the files that a reclone copies from a data directory. It
// excludes logs of any kind, temporary tablespaces and doublewrite files.
func BytesToCopy(dir string) (int64, error) {
	return sumFileSizes(dir, func(path string) bool {
		top, _, nested := strings.Cut(path, "/")
		if !nested {
			return systemFilePattern.MatchString(path)
		}
		return !strings.HasPrefix(top, "#") && !strings.HasPrefix(top, ".") && !numberedLogPattern.MatchString(path)
	})
}

// RedoLogBytes returns the size of the redo log. A reclone does not copy the redo log, but the server
// creates a new one when it starts from the copied data.
func RedoLogBytes(dir string) (int64, error) { return sumFileSizes(dir, redoLogPattern.MatchString) }

// OldDataBytes returns the size of the old data that earlier reclones have kept.
func (p Dir) OldDataBytes() (total int64, err error) {
	parent, prefix := filepath.Split(p.OldDataPrefix())
	entries, err := os.ReadDir(parent)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("list the old data of %s: %w", p, err)
	}
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), prefix) {
			n, err := TotalBytes(filepath.Join(parent, e.Name()))
			if err != nil {
				return 0, err
			}
			total += n
		}
	}
	return total, nil
}

// sumFileSizes returns the total size of the files for which include returns true. It passes paths
// relative to dir.
func sumFileSizes(dir string, include func(path string) bool) (int64, error) {
	var n int64
	root := filepath.Clean(dir) + "/" // the trailing slash makes WalkDir follow a symbolic link
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		path = strings.TrimPrefix(path, root)
		switch {
		case isReservedName(path) && d != nil && d.IsDir():
			return fs.SkipDir
		case errors.Is(err, fs.ErrNotExist):
			return nil // a running server has removed the file
		case err != nil:
			return err
		case !d.Type().IsRegular() || !include(path):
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
		return 0, fmt.Errorf("measure the size of %s: %w", dir, err)
	}
	return n, nil
}
