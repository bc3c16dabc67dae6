// Package datadir answers how a server's data can be replaced by a copy of
// another one's, so that at every moment either the old data or the whole new
// data is in its place, or, inside a mount point, no server can start.
//
// It starts and stops no server and asks none: somebody else has stopped it
// before Put. The rule that must not be broken: nothing of the old data is
// touched before the copy beside it is whole, and a directory that a server
// uses is never moved.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// Place is where a server's data is: a directory, without symbolic links in its path.
type Place string

// Resolve returns the place that a path leads to. A symbolic link stays as it is, and the
// directory behind it is replaced. Look reports a path that leads nowhere.
func Resolve(dir string) Place {
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return Place(target)
	}
	return Place(filepath.Clean(dir))
}

// Info is what a place looks like.
type Info struct {
	Bytes int64 // in it
	Free  int64 // on its file system
	Owner int   // user and group that the server runs as
	Group int
}

// staging is where the copy grows. What the server itself has to write into is
// one level below, for its user may not write beside its data directory.
func (p Place) staging() string { return p.beside("reclone") }

// beside returns a path on the data's file system that is not part of the data.
func (p Place) beside(name string) string {
	if p.IsMountPoint() {
		return filepath.Join(p.work(), "."+name)
	}
	return string(p) + "." + name
}

// Copy is the directory that the copy is to be put into. It is not there yet.
func (p Place) Copy() string { return filepath.Join(p.staging(), "data") }

// Look looks at the place and says what is in the way of replacing it.
func (p Place) Look() (Info, error) {
	dir := string(p)
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Info{}, fmt.Errorf("there is no data directory %s: make it, empty, owned by the system user of the server",
			dir)
	case err != nil:
		return Info{}, fmt.Errorf("look at the data directory: %w", err)
	case !info.IsDir():
		return Info{}, fmt.Errorf("%s is no directory: correct server.datadir", dir)
	}

	own := info.Sys().(*syscall.Stat_t)
	if p.IsMountPoint() {
		if err := p.checkMovable(); err != nil {
			return Info{}, err
		}
	}
	var fsys unix.Statfs_t
	if err := unix.Statfs(dir, &fsys); err != nil {
		return Info{}, fmt.Errorf("look at the file system of %s: %w", dir, err)
	}
	l := Info{Free: int64(fsys.Bavail) * fsys.Bsize, Owner: int(own.Uid), Group: int(own.Gid)}
	l.Bytes, err = Bytes(dir)
	return l, err
}

// Begin makes room for a copy, removing what an earlier attempt left. With room
// the directory of the copy itself is made, too; otherwise the server makes it.
func (p Place) Begin(l Info, room bool) error {
	if err := p.Clear(); err != nil {
		return err
	}
	var err error
	if p.IsMountPoint() {
		err = p.makeWork(l)
	}
	if err == nil {
		err = p.mkdir(p.staging(), l)
	}
	if err == nil && room {
		err = p.mkdir(p.Copy(), l)
	}
	if err != nil {
		return fmt.Errorf("make room for the copy of %s: %w", p, err)
	}
	return nil
}

// mkdir creates a directory with the owner and the label of the data.
func (p Place) mkdir(dir string, l Info) error {
	err := os.Mkdir(dir, 0o700)
	if err == nil {
		err = os.Chown(dir, l.Owner, l.Group)
	}
	if err == nil {
		err = p.label(dir)
	}
	return err
}

// label gives a directory the data's label of SELinux, which whatever is made in it has as
// well: with another one the server may neither write the copy nor open it.
func (p Place) label(dir string) error {
	const name = "security.selinux"
	label := make([]byte, 1024)
	n, err := unix.Lgetxattr(string(p), name, label)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return nil // there is no SELinux
	}
	if err == nil {
		err = unix.Lsetxattr(dir, name, label[:n], 0)
	}
	if err != nil {
		return fmt.Errorf("give %s the SELinux label of %s: %w", dir, p, err)
	}
	return nil
}

// Clear removes what is left of a copy that is not in place.
func (p Place) Clear() error {
	if err := p.endSeed(); err != nil {
		return err
	}
	if err := os.RemoveAll(p.staging()); err != nil {
		return fmt.Errorf("remove what is left of a copy: %w", err)
	}
	return p.clearWork()
}

// marker is the file by which a copy is known wherever it lies. Servers ignore it.
const marker = "baton-copy"

// Seal makes the copy the server's own, marks it as that of a request, and has it
// on disk.
func (p Place) Seal(l Info, id string) error {
	if err := os.WriteFile(filepath.Join(p.Copy(), marker), []byte(id), 0o600); err != nil {
		return fmt.Errorf("mark the copy: %w", err)
	}
	// mariadb-backup takes these directories of a donor's mount point for empty databases.
	for _, name := range []string{workDir, lostFound} {
		if err := os.RemoveAll(filepath.Join(p.Copy(), name)); err != nil {
			return fmt.Errorf("remove %s from the copy: %w", name, err)
		}
	}
	err := filepath.WalkDir(p.Copy(), func(path string, d fs.DirEntry, err error) error {
		if err == nil {
			err = os.Lchown(path, l.Owner, l.Group)
		}
		if err == nil && (d.IsDir() || d.Type().IsRegular()) {
			err = atomicfile.Sync(path)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("make the copy the server's own: %w", err)
	}
	return atomicfile.Sync(p.staging())
}

// Holds reports whether what is in place is the copy that was made for a request,
// or that copy is being moved in.
func (p Place) Holds(id string) bool {
	b, err := os.ReadFile(filepath.Join(p.incoming(), marker))
	if err != nil {
		b, err = os.ReadFile(filepath.Join(string(p), marker))
	}
	return err == nil && id != "" && string(b) == id
}

// Unmark makes the copy in place data like any other.
func (p Place) Unmark() error {
	if err := os.Remove(filepath.Join(string(p), marker)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("take the mark off the copy: %w", err)
	}
	return nil
}

// OldPrefix is OldName without the time.
func (p Place) OldPrefix() string { return p.beside("before-reclone-") }

// OldName is where the data goes that a copy takes the place of.
func (p Place) OldName(now time.Time) string {
	return p.OldPrefix() + now.UTC().Format("20060102-150405.000")
}

// Put puts the copy in place of the data, and gives the old data
// its name. It may be called again after a crash.
func (p Place) Put(id, old string) error {
	if err := p.unused(); err != nil {
		return err
	}
	if p.IsMountPoint() {
		if !p.Holds(id) {
			if err := p.beginMove(p.Copy(), p.incoming()); err != nil {
				return err
			}
		}
		return errors.Join(p.FinishMove(old), p.Clear())
	}
	if !p.Holds(id) {
		if err := unix.Renameat2(unix.AT_FDCWD, p.Copy(), unix.AT_FDCWD, string(p), unix.RENAME_EXCHANGE); err != nil {
			return fmt.Errorf("exchange %s and its copy (a file system without RENAME_EXCHANGE?): %w", p, err)
		}
	}
	// From here on the new data is in place; what is left is only a name.
	if err := os.Rename(p.Copy(), old); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("give the old data its name: %w", err)
	}
	return errors.Join(p.Clear(), atomicfile.Sync(filepath.Dir(string(p))))
}

// Back puts the old data back in its place and removes the copy.
func (p Place) Back(old string) error {
	if err := p.unused(); err != nil {
		return err
	}
	if p.IsMountPoint() {
		if err := p.beginMove(old, p.restoring()); err != nil {
			return err
		}
		return errors.Join(p.FinishMove(old), p.Clear())
	}
	if err := unix.Renameat2(unix.AT_FDCWD, old, unix.AT_FDCWD, string(p), unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("put the old data back from %s: %w", old, err)
	}
	// The exchange must be durable before the copy is removed and the journal is cleared.
	if err := atomicfile.Sync(filepath.Dir(string(p))); err != nil {
		return fmt.Errorf("put the old data back from %s: %w", old, err)
	}
	if err := os.RemoveAll(old); err != nil {
		return fmt.Errorf("remove the copy: %w", err)
	}
	return nil
}

// ErrInUse says that a server has its data open.
var ErrInUse = errors.New("a server still uses the data directory")

// unused makes sure that no server has the data open, whichever way it was
// started: InnoDB holds a lock on its first file.
func (p Place) unused() error {
	f, err := os.OpenFile(filepath.Join(string(p), systemTablespace), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) || p.isStartBlocked() {
		return nil // there is no data
	}
	if err != nil {
		return fmt.Errorf("see whether a server uses %s: %w", p, err)
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil {
		return fmt.Errorf("see whether a server uses %s: %w", p, err)
	}
	if lock.Type != unix.F_UNLCK {
		return fmt.Errorf("%w: %s, by process %d", ErrInUse, p, lock.Pid)
	}
	return nil
}

// Keep copies a file of the data into the copy, if there is one.
func (p Place) Keep(name string) error {
	b, err := os.ReadFile(filepath.Join(string(p), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(p.Copy(), name), b, 0o640)
	}
	if err != nil {
		return fmt.Errorf("keep %s: %w", name, err)
	}
	return nil
}
