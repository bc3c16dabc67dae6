package datadir

// A data directory that is a mount point cannot be renamed. Its copy and its old data are kept
// in a work directory inside it, and the entries are moved one by one. One rename commits to
// the exchange; after that it is only ever completed, also after a crash.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const (
	// workDir is an empty schema to MariaDB; a hidden name would break mariadb-dump and mbstream.
	// The directories in it are hidden, because MySQL searches all others for tablespaces.
	workDir = "baton_reclone"
	// workNote explains workDir to the operator, and keeps it out of mariadb-backup's copies.
	workNote  = "README"
	lostFound = "lost+found"
	// systemTablespace is the file without which no server starts.
	systemTablespace = "ibdata1"
)

// isReserved reports whether an entry of a data directory is not part of the server's data.
func isReserved(name string) bool { return name == workDir || name == lostFound }

func (p Place) work() string { return filepath.Join(string(p), workDir) }

// incoming holds the rest of a copy that is being moved in.
func (p Place) incoming() string { return filepath.Join(p.work(), ".incoming") }

// restoring holds the rest of the old data that is being moved back, and rejected the copy
// that it replaces.
func (p Place) restoring() string { return filepath.Join(p.work(), ".restoring") }
func (p Place) rejected() string  { return filepath.Join(p.work(), ".rejected") }

// IsMountPoint reports whether the data directory is a mount point, or a Btrfs subvolume.
func (p Place) IsMountPoint() bool {
	var own, above unix.Stat_t
	if unix.Stat(string(p), &own) == nil && unix.Stat(filepath.Dir(string(p)), &above) == nil && own.Dev != above.Dev {
		return true
	}
	return slices.Contains(mountPoints(), string(p)) // a bind mount has its parent's device
}

// mountPoints lists the mount points of this process; none if /proc is unavailable.
func mountPoints() (all []string) {
	b, _ := os.ReadFile("/proc/self/mountinfo")
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(string(b)) {
		if fields := strings.Split(line, " "); len(fields) > 4 {
			all = append(all, unescape.Replace(fields[4]))
		}
	}
	return all
}

// checkMovable refuses a mount point that has an entry which cannot be moved.
func (p Place) checkMovable() error {
	for _, mount := range mountPoints() {
		if filepath.Dir(mount) == string(p) && mount != string(p) {
			return fmt.Errorf("%s is a mount point inside the data directory and cannot be moved with the old data: mount it outside %s", mount, p)
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// IsHalfMoved reports whether an exchange inside a mount point has begun and is not complete.
func (p Place) IsHalfMoved() bool { return exists(p.incoming()) || exists(p.restoring()) }

// FinishMove completes an exchange inside a mount point, if one has begun. Data that a copy
// replaces goes to old.
func (p Place) FinishMove(old string) error {
	if !p.IsHalfMoved() {
		return nil
	}
	if err := p.unused(); err != nil {
		return err
	}
	from, to := p.incoming(), old
	if exists(p.restoring()) {
		from, to = p.restoring(), p.rejected()
	}
	for _, step := range p.moveSteps(from, to) {
		if err := step(); err != nil {
			return fmt.Errorf("move the data of %s to %s and replace it with %s: %w", p, to, from, err)
		}
	}
	return nil
}

// beginMove commits to replacing the data with that in dir, by renaming dir to pending.
func (p Place) beginMove(dir, pending string) error {
	if p.IsHalfMoved() {
		return fmt.Errorf("begin to move %s into %s: an earlier move in %s is not complete", dir, p, p.work())
	}
	err := os.RemoveAll(p.rejected())
	if err == nil {
		err = os.Rename(dir, pending)
	}
	if err != nil {
		return fmt.Errorf("begin to move %s into %s: %w", dir, p, err)
	}
	return nil
}

// moveSteps returns the remaining steps that move the data to the directory to, and the entries
// of from into its place. Each step can be repeated. The directory to appears only when it has
// all the old data, and from disappears last.
func (p Place) moveSteps(from, to string) (steps []func() error) {
	dir, partial := string(p), to+".partial"
	sync := func(dirs ...string) func() error {
		return func() (err error) {
			for _, d := range dirs {
				err = errors.Join(err, atomicfile.Sync(d))
			}
			return err
		}
	}
	if !exists(to) {
		steps = append(steps,
			func() error { return os.MkdirAll(partial, 0o700) },
			sync(p.work()),
			func() error { return p.blockStart(partial) },
			sync(partial, dir),
			func() error { return moveEntries(dir, partial, false) },
			sync(partial, dir),
			func() error { return os.Rename(partial, to) })
	}
	return append(steps,
		sync(p.work()),
		func() error { return moveEntries(from, dir, true) },
		sync(dir, from),
		func() error { return p.unblockStart(from) },
		sync(dir),
		func() error { return os.RemoveAll(from) },
		sync(p.work()))
}

// isStartBlocked reports whether the system tablespace is the link that blockStart creates.
func (p Place) isStartBlocked() bool {
	target, _ := os.Readlink(filepath.Join(string(p), systemTablespace))
	return target == workDir
}

// blockStart moves the system tablespace into old and leaves a link to a directory in its place,
// in one step. A server that is started after a crash then neither opens a mixture of old and
// new files nor initializes the directory.
func (p Place) blockStart(old string) error {
	file, moved := filepath.Join(string(p), systemTablespace), filepath.Join(old, systemTablespace)
	switch {
	case p.isStartBlocked():
		return nil
	case !exists(file):
		return os.Symlink(workDir, file)
	}
	if err := os.Symlink(workDir, moved); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return unix.Renameat2(unix.AT_FDCWD, file, unix.AT_FDCWD, moved, unix.RENAME_EXCHANGE)
}

// unblockStart replaces the link with the system tablespace in from, if that has one.
func (p Place) unblockStart(from string) error {
	file, next := filepath.Join(string(p), systemTablespace), filepath.Join(from, systemTablespace)
	switch {
	case !p.isStartBlocked():
		return nil
	case !exists(next):
		return os.Remove(file)
	}
	return os.Rename(next, file)
}

// moveEntries moves a server's files except for the system tablespace. If a name exists on both
// sides, the one in the data directory was created by a server that failed to start during the
// move, and is removed. inward says that to is the data directory.
func moveEntries(from, to string, inward bool) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		switch {
		case isReserved(e.Name()) || e.Name() == systemTablespace:
		case !exists(target):
			err = os.Rename(source, target)
		case !inward:
			err = os.RemoveAll(source)
		default:
			if err = os.RemoveAll(target); err == nil {
				err = os.Rename(source, target)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// makeWork creates the work directory of a mount point.
func (p Place) makeWork(l Info) error {
	if !exists(p.work()) {
		if err := p.mkdir(p.work(), l); err != nil {
			return err
		}
	}
	const text = "Baton keeps the old data of a reclone here, in hidden directories (ls -A). When no reclone\n" +
		"is running and you do not need that data, remove this whole directory.\n"
	return atomicfile.Write(filepath.Join(p.work(), workNote), []byte(text), 0o644)
}

// clearWork removes a rejected copy, and the work directory if nothing else is in it.
func (p Place) clearWork() error {
	if p.IsHalfMoved() {
		return nil // rejected records how far the move is
	}
	if err := os.RemoveAll(p.rejected()); err != nil {
		return fmt.Errorf("remove the copy: %w", err)
	}
	if entries, _ := os.ReadDir(p.work()); len(entries) == 1 && entries[0].Name() == workNote {
		_ = os.Remove(filepath.Join(p.work(), workNote)) // a leftover is harmless
	}
	_ = unix.Rmdir(p.work()) // fails while it keeps old data
	return nil
}
