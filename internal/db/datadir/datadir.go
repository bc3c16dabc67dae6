// Package datadir replaces a server's data directory with a copy of another server's data. At every
// moment, the directory contains either the old data or the complete new data. A data directory
// that is a mount point cannot be replaced atomically, so the package prevents servers from
// starting while it moves the files.
//
// The package does not start, stop or query the node's server; the caller must stop the server
// before InstallCopy. The old data is not touched until the copy is complete, and a directory that
// a server is using is never moved.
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

// Dir is the path of a server's data directory, without symbolic links.
type Dir string

// Resolve returns the Dir for a path, with symbolic links resolved. A reclone therefore replaces
// the target directory and keeps the link. Resolve does not fail if the path does not exist;
// Inspect reports that error.
func Resolve(dir string) Dir {
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return Dir(target)
	}
	return Dir(filepath.Clean(dir))
}

// DirInfo contains the size, free space and owner of a data directory.
type DirInfo struct {
	Sizes
	FreeBytes int64 // free bytes on its file system
	OwnerUID  int   // user and group that the server runs as
	OwnerGID  int
}

// stagingPath returns the directory in which a reclone builds its copy of the data. The copy is a
// subdirectory of the staging directory, because the server's system user may lack write access to
// the parent of its data directory.
func (p Dir) stagingPath() string { return p.recloneWorkPath("reclone") }

// recloneWorkPath returns a path for a reclone's own files. The path is on the same file system as
// the data directory, but is not part of the server's data.
func (p Dir) recloneWorkPath(name string) string {
	if p.IsMountPoint() {
		return filepath.Join(p.workDirPath(), "."+name)
	}
	return string(p) + "." + name
}

// StagedCopyPath returns the directory that receives the copy of the donor's data. It does not create the
// directory.
func (p Dir) StagedCopyPath() string { return filepath.Join(p.stagingPath(), "data") }

// Inspect returns information about the data directory, or an error that explains why it cannot be
// replaced.
func (p Dir) Inspect() (DirInfo, error) {
	dir := string(p)
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return DirInfo{}, fmt.Errorf("the data directory %s does not exist: create it as an empty directory owned by the system user of the server",
			dir)
	case err != nil:
		return DirInfo{}, fmt.Errorf("inspect the data directory: %w", err)
	case !info.IsDir():
		return DirInfo{}, fmt.Errorf("%s is not a directory: correct server.datadir", dir)
	}

	stat := info.Sys().(*syscall.Stat_t)
	if p.IsMountPoint() {
		if err := p.checkNoNestedMount(); err != nil {
			return DirInfo{}, err
		}
	}
	var fsys unix.Statfs_t
	if err := unix.Statfs(dir, &fsys); err != nil {
		return DirInfo{}, fmt.Errorf("inspect the file system of %s: %w", dir, err)
	}
	l := DirInfo{FreeBytes: int64(fsys.Bavail) * fsys.Bsize, OwnerUID: int(stat.Uid), OwnerGID: int(stat.Gid)}
	l.Sizes, err = MeasureSizes(dir)
	return l, err
}

// BeginCopy removes the leftovers of an earlier attempt and creates the staging directory. If
// createCopyDir is true, it also creates the directory for the copy; otherwise the server creates
// it.
func (p Dir) BeginCopy(dirInfo DirInfo, createCopyDir bool) error {
	if err := p.RemoveStaging(); err != nil {
		return err
	}
	var err error
	if p.IsMountPoint() {
		err = p.createWorkDir(dirInfo)
	}
	if err == nil {
		err = p.createPrivateDir(p.stagingPath(), dirInfo)
	}
	if err == nil && createCopyDir {
		err = p.createPrivateDir(p.StagedCopyPath(), dirInfo)
	}
	if err != nil {
		return fmt.Errorf("create the staging directory for the copy of %s: %w", p, err)
	}
	return nil
}

// createPrivateDir creates a private directory with the owner, default ACL and SELinux label of the
// data directory.
func (p Dir) createPrivateDir(dir string, dirInfo DirInfo) error {
	err := os.Mkdir(dir, 0o700)
	if err == nil {
		err = os.Chown(dir, dirInfo.OwnerUID, dirInfo.OwnerGID)
	}
	if err == nil {
		err = withOpenFiles(os.Open, string(p), openDir, dir, copyInheritedAttributes)
	}
	return err
}

// RemoveStaging removes the staging directory, including any copy of the donor's data that was not
// installed.
func (p Dir) RemoveStaging() error {
	if err := p.killOrphanedCloneServer(); err != nil {
		return err
	}
	if err := os.RemoveAll(p.stagingPath()); err != nil {
		return fmt.Errorf("remove the staging directory of the copy: %w", err)
	}
	return p.cleanWorkDir()
}

// copyMarkerFile is the file that identifies a reclone's copy of the data, wherever the copy has
// been moved. Database servers ignore the file.
const copyMarkerFile = "baton-copy"

// FinalizeCopy writes the reclone request ID into the copy of the data, gives the copy the
// permissions of the data directory, and syncs it to disk. Host-specific files, such as
// certificates and keyrings, keep their own permissions.
func (p Dir) FinalizeCopy(dirInfo DirInfo, hostFiles HostFilePatterns, requestID string) error {
	if err := os.WriteFile(filepath.Join(p.StagedCopyPath(), copyMarkerFile), []byte(requestID), 0o600); err != nil {
		return fmt.Errorf("write the marker file of the copied data directory: %w", err)
	}
	// If the donor's data directory is a mount point, mariadb-backup copies the donor's reclone
	// work directory and lost+found as if they were empty databases. Remove them from the copy.
	for _, name := range []string{workDirName, lostFoundName} {
		if err := os.RemoveAll(filepath.Join(p.StagedCopyPath(), name)); err != nil {
			return fmt.Errorf("remove %s from the copy: %w", name, err)
		}
	}
	staged, err := os.OpenRoot(p.StagedCopyPath())
	if err != nil {
		return fmt.Errorf("open the copied data directory: %w", err)
	}
	defer staged.Close()
	err = fs.WalkDir(staged.FS(), ".", func(file string, d fs.DirEntry, err error) error {
		path := filepath.Join(p.StagedCopyPath(), file)
		switch {
		case err != nil:
		case file == ".":
			err = withOpenFiles(os.Open, string(p), openDir, path, copyPermissions)
		case d.IsDir() || !hostFiles.includes(file):
			err = restrictToServerUser(staged, file, dirInfo)
		}
		if err == nil && (d.IsDir() || d.Type().IsRegular()) {
			err = atomicfile.Sync(path)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("set the permissions of the copied data directory and sync it: %w", err)
	}
	return atomicfile.Sync(p.stagingPath())
}

// ContainsClonedData reports whether the data copied for the given reclone request is in the data
// directory or is being moved into it.
func (p Dir) ContainsClonedData(requestID string) bool {
	b, err := os.ReadFile(filepath.Join(p.incomingDataDir(), copyMarkerFile))
	if err != nil {
		b, err = os.ReadFile(filepath.Join(string(p), copyMarkerFile))
	}
	return err == nil && requestID != "" && string(b) == requestID
}

// RemoveCopyMarker removes the file that identifies the data as a reclone's copy, so that it counts
// as regular data.
func (p Dir) RemoveCopyMarker() error {
	if err := os.Remove(filepath.Join(string(p), copyMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the marker file of the copied data directory: %w", err)
	}
	return nil
}

// oldDataInfix precedes the timestamp in the name of a directory with old data or old logs.
const oldDataInfix = "before-reclone-"

// OldDataPrefix returns the path prefix of the directories that keep the data from before a
// reclone. OldDataPath appends a timestamp to it.
func (p Dir) OldDataPrefix() string { return p.recloneWorkPath(oldDataInfix) }

// OldDataPath returns the path to which the old data is moved when a copy replaces it.
func (p Dir) OldDataPath(now time.Time) string {
	return p.OldDataPrefix() + now.UTC().Format("20060102-150405.000")
}

// InstallCopy replaces the server's data with the copy of the donor's data, and moves the replaced
// data to oldDataPath. It can be called again after a crash.
func (p Dir) InstallCopy(requestID, oldDataPath string) error {
	if err := p.checkNotInUse(); err != nil {
		return err
	}
	if p.IsMountPoint() {
		if !p.ContainsClonedData(requestID) {
			if err := p.beginDataReplacement(p.StagedCopyPath(), p.incomingDataDir()); err != nil {
				return err
			}
		}
		return errors.Join(p.FinishDataSwap(oldDataPath), p.RemoveStaging())
	}
	if !p.ContainsClonedData(requestID) {
		if err := unix.Renameat2(unix.AT_FDCWD, p.StagedCopyPath(), unix.AT_FDCWD, string(p), unix.RENAME_EXCHANGE); err != nil {
			return fmt.Errorf("exchange %s with its copy (the file system must support RENAME_EXCHANGE): %w", p, err)
		}
	}
	// The new data is now installed. Only the rename of the old data remains.
	if err := os.Rename(p.StagedCopyPath(), oldDataPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename the old data directory: %w", err)
	}
	return errors.Join(p.RemoveStaging(), atomicfile.Sync(filepath.Dir(string(p))))
}

// RestoreOldData moves the old data back into the data directory and removes the copy.
func (p Dir) RestoreOldData(oldDataPath string) error {
	if err := p.checkNotInUse(); err != nil {
		return err
	}
	if p.IsMountPoint() {
		if err := p.beginDataReplacement(oldDataPath, p.pendingRestoreDir()); err != nil {
			return err
		}
		return errors.Join(p.FinishDataSwap(oldDataPath), p.RemoveStaging())
	}
	if err := unix.Renameat2(unix.AT_FDCWD, oldDataPath, unix.AT_FDCWD, string(p), unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("restore the old data from %s: %w", oldDataPath, err)
	}
	// The swap of the two directories must be on disk before the copy of the donor's data is
	// removed and the reclone journal is cleared.
	if err := atomicfile.Sync(filepath.Dir(string(p))); err != nil {
		return fmt.Errorf("restore the old data from %s: %w", oldDataPath, err)
	}
	if err := os.RemoveAll(oldDataPath); err != nil {
		return fmt.Errorf("remove the copied data directory: %w", err)
	}
	return nil
}

// ErrInUse means that a running server has the data directory open.
var ErrInUse = errors.New("a server is still using the data directory")

// checkNotInUse returns ErrInUse if any server has the data open, however it was started. It tests
// the lock that InnoDB holds on the system tablespace.
func (p Dir) checkNotInUse() error {
	f, err := os.OpenFile(filepath.Join(string(p), systemTablespace), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) || p.isServerStartBlocked() {
		return nil // the directory has no usable data
	}
	if err != nil {
		return fmt.Errorf("check whether a server is using %s: %w", p, err)
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil {
		return fmt.Errorf("check whether a server is using %s: %w", p, err)
	}
	if lock.Type != unix.F_UNLCK {
		return fmt.Errorf("%w: %s is locked by process %d", ErrInUse, p, lock.Pid)
	}
	return nil
}
