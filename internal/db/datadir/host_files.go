package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// HostFilePatterns selects the host-specific files in a data directory, such as certificates and
// keyrings. The donor does not send these files, so a reclone must keep the local ones. The
// elements are the operator's file name patterns, which apply in addition to defaultHostFiles.
//
// A pattern with a slash matches the path below the data directory. Any other pattern matches the
// file's name in any directory.
type HostFilePatterns []string

var defaultHostFiles = []string{
	"*.pem", "*.crt", "*.cer", "*.crl", "*.key", // certificates and RSA keys
	"keyring*", "component_keyring_*", "mysqld.my", // MySQL's keyrings and component manifest
	"keyfile", "keyfile.*", "keys", "keys.*", "*.enc", // MariaDB's file_key_management
	"*.cnf",  // option files, and the settings of SET PERSIST
	".ssh/*", // on RPM-based systems, the data directory is the home of the server's user
}

// serverFilePattern matches the names of the server's own data and log files. A reclone never keeps
// these files, even if a host file pattern matches them. For example, a table may be named keyring,
// and an old log would corrupt the copy.
var serverFilePattern = regexp.MustCompile(`^(ibdata|ib_|ibtmp|undo|aria_log|#|(auto|backup-my)\.cnf$|tc\.log$|` + copyMarkerFile + `$)|` +
	`\.(ibd|ibu|isl|frm|par|opt|sdi|MY[DI]|MA[DI]|MRG|CS[VM]|AR[ZM]|TR[GN]|info|index|state|idx|[0-9]{6,})$`)

// includes reports whether a file is host-specific. The path is relative to the data directory.
func (h HostFilePatterns) includes(file string) bool {
	name := path.Base(file)
	matches := func(pattern string) bool {
		subject := name
		if strings.Contains(pattern, "/") {
			subject = file
		}
		isMatch, _ := path.Match(pattern, subject) // the configuration rejects invalid patterns
		return isMatch
	}
	return !serverFilePattern.MatchString(name) && (slices.ContainsFunc(defaultHostFiles, matches) || slices.ContainsFunc(h, matches))
}

// CopyHostFilesToStaging copies the host-specific files, such as certificates and keyrings, from
// the data directory into the copy of the donor's data.
func (p Dir) CopyHostFilesToStaging(h HostFilePatterns) error {
	return h.copyAll(string(p), p.StagedCopyPath(), overwriteAlways)
}

// An overwriteRule decides whether a file replaces an existing file of the same name.
type overwriteRule func(source, target fs.FileInfo) bool

func overwriteAlways(_, _ fs.FileInfo) bool { return true }

func overwriteIfNewer(source, target fs.FileInfo) bool {
	return source.ModTime().After(target.ModTime())
}

// copyAll copies the host-specific files, such as certificates and keyrings, from one data
// directory to another.
func (h HostFilePatterns) copyAll(from, to string, overwrite overwriteRule) error {
	return fs.WalkDir(os.DirFS(from), ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case isReservedName(file) && d != nil && d.IsDir():
			return fs.SkipDir
		case err == nil && (d.Type().IsRegular() || d.Type() == fs.ModeSymlink) && h.includes(file):
			err = copyHostFile(from, to, file, overwrite)
		}
		if err != nil && exists(filepath.Join(from, file)) { // a running server may remove a file at any time
			return fmt.Errorf("copy %s to %s: %w", filepath.Join(from, file), to, err)
		}
		return nil
	})
}

// copyHostFile copies a file or a symbolic link with its owner, permissions and modification time.
// The agent runs as root, but the server's system user can replace entries of both directories. All
// access therefore goes through os.Root, which does not follow links out of a directory.
func copyHostFile(from, to, file string, overwrite overwriteRule) error {
	source, err := os.OpenRoot(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	defer target.Close()

	info, err := source.Lstat(file)
	if err != nil {
		return err
	}
	if existing, err := target.Lstat(file); err == nil && !overwrite(info, existing) {
		return nil
	}
	if err := createParents(source, target, file); err != nil {
		return err
	}
	if err := target.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if info.Mode().Type() == fs.ModeSymlink {
		link, err := source.Readlink(file)
		if err != nil {
			return err
		}
		return target.Symlink(link, file)
	}

	in, err := source.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := target.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, copyPermissions(in, out), out.Close(), target.Chtimes(file, info.ModTime(), info.ModTime()))
}

// createParents creates the missing directories above a file, with the permissions that they have
// in source.
func createParents(source, target *os.Root, file string) error {
	dir := path.Dir(file)
	if _, err := target.Lstat(dir); err == nil {
		return nil
	}
	if err := createParents(source, target, dir); err != nil {
		return err
	}
	if err := target.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return withOpenFiles(source.Open, dir, target.Open, dir, copyPermissions)
}
