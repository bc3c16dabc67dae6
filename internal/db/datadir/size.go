package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

// Sizes contains the sizes of the files in a data directory, without a reclone's work directory.
type Sizes struct {
	Bytes int64 // all files
	// CopyBytes counts the files that a reclone copies. It excludes logs of any kind, temporary
	// tablespaces and doublewrite files.
	CopyBytes int64
	// RedoBytes counts the redo log. A reclone does not copy it, but the server creates a new one when
	// it starts from the copied data.
	RedoBytes int64
}

// add counts a file. Its path is relative to the data directory.
func (s *Sizes) add(path string, size int64) {
	s.Bytes += size
	switch top, _, nested := strings.Cut(path, "/"); {
	case redoLogPattern.MatchString(path):
		s.RedoBytes += size
	case !nested && systemFilePattern.MatchString(path),
		nested && !strings.HasPrefix(top, "#") && !strings.HasPrefix(top, ".") && !numberedLogPattern.MatchString(path):
		s.CopyBytes += size
	}
}

// TotalBytes returns the size of all files in a directory, except for a reclone's work directory.
func TotalBytes(dir string) (int64, error) {
	s, err := MeasureSizes(dir)
	return s.Bytes, err
}

// OldDataBytes returns the size of the old data that earlier reclones have kept.
func (p Dir) OldDataBytes() (total int64, err error) {
	dirs, err := p.ListOldDirs(nil)
	for _, dir := range dirs {
		n, err := TotalBytes(dir)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, err
}

// ListOldDirs returns the directories in which reclones have kept the old data, and the old logs of the layout.
func (p Dir) ListOldDirs(l Layout) (dirs []string, err error) {
	prefixes := []string{p.OldDataPrefix()}
	for _, log := range p.FindExternalLogs(l) {
		prefixes = append(prefixes, filepath.Join(filepath.Dir(log), oldDataInfix))
	}
	slices.Sort(prefixes)
	for _, path := range slices.Compact(prefixes) {
		parent, prefix := filepath.Split(path)
		entries, err := os.ReadDir(parent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("list the old data of %s: %w", p, err)
		}
		for _, e := range entries {
			if e.IsDir() && strings.HasPrefix(e.Name(), prefix) {
				dirs = append(dirs, filepath.Join(parent, e.Name()))
			}
		}
	}
	return dirs, nil
}

// MeasureSizes walks a data directory once, and returns its sizes.
func MeasureSizes(dir string) (Sizes, error) {
	var sizes Sizes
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
		case !d.Type().IsRegular():
			return nil
		}

		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			sizes.add(path, info.Size())
		}
		return err
	})
	if err != nil {
		return Sizes{}, fmt.Errorf("measure the size of %s: %w", dir, err)
	}
	return sizes, nil
}
