package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/flavor"
)

// demoLockName is the lock that a demo holds for as long as it uses its lab.
const demoLockName = "demo"

// plainPath matches the paths that option files and mariadb-install-db accept without quoting.
var plainPath = regexp.MustCompile(`^/[\w./-]+$`)

// temporaryDir returns the directory of a demo that does not use BaseDir. It is in TMPDIR, unless
// the servers could not use that path, or the private /run of a user namespace would hide it.
func temporaryDir(name string) string {
	base := fmt.Sprintf("baton-lab.%d.%s", os.Geteuid(), name)
	dir := filepath.Join(os.TempDir(), base)
	if len(dir) > maxDirLength || !plainPath.MatchString(dir) || strings.HasPrefix(dir, "/run/") {
		return filepath.Join("/tmp", base)
	}
	return dir
}

// defaultDemoDir returns the directory of a demo for which the user has specified none.
func defaultDemoDir(o Options) string {
	if o.Isolation.isUnprivileged() || unix.Access(nearestExistingDir(BaseDir), unix.W_OK) != nil {
		return temporaryDir(o.Name)
	}
	return filepath.Join(BaseDir, o.Name)
}

// OwnDirs returns the existing directories of this user in which the lab or demo that o names can
// be. It omits those of other users, because a lab's files say what Down kills and removes.
func OwnDirs(o Options) (own []string) {
	dirs := []string{o.Dir}
	if o.Dir == "" {
		dirs = []string{filepath.Join(BaseDir, o.Name), temporaryDir(o.Name)}
	}
	for _, dir := range dirs {
		var st unix.Stat_t
		if unix.Lstat(dir, &st) == nil && int(st.Uid) == os.Geteuid() {
			own = append(own, dir)
		}
	}
	return own
}

// removeKilledDemo removes the lab in dir if a demo created it and no longer holds its lock. It
// leaves any other directory alone.
func removeKilledDemo(ctx context.Context, dir string, out io.Writer) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	l, err := openDir(dir)
	if err != nil || !l.IsDemo || l.Dir != dir {
		return IgnoreError(ErrNoLab, err)
	}
	unlock, err := flock(l.path(demoLockName+".lock"), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("another demo is running in %s; wait until it ends, or use another --name", dir)
	}
	if err != nil {
		return err
	}
	defer unlock()
	fmt.Fprintf(out, "Removing the remains of a killed demo in %s.\n", dir)
	return l.Down(ctx)
}

// checkDemoSpace returns an error if the file system of the lab's directory is too full for a demo.
func checkDemoSpace(o Options) error {
	const storeMiB = 140 // mostly etcd's preallocated log files
	serverMiB := 70
	if o.Flavor == flavor.MySQL {
		serverMiB = 150
	}
	need := uint64((o.Servers+1)*serverMiB + (&Layout{Options: o}).countVoters()*storeMiB) // including the template
	dir := nearestExistingDir(o.Dir)
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("check the free space in %s: %w", dir, err)
	}
	if free := fs.Bavail * uint64(fs.Bsize) >> 20; fs.Blocks > 0 && free < need {
		return fmt.Errorf("%s has %d MiB free, but the demo needs %d MiB; free some space, or use another --dir", dir, free, need)
	}
	return nil
}

// nearestExistingDir returns an absolute path, or its nearest ancestor that exists.
func nearestExistingDir(path string) string {
	for path != "/" && unix.Access(path, unix.F_OK) != nil {
		path = filepath.Dir(path)
	}
	return path
}
