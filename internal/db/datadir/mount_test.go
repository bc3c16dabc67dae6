package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	oldFiles = "app/t.ibd=old bin.000001=old ibdata1=old lost+found/#1=fsck"
	newFiles = "app/t.ibd=new baton-copy=r1 ibdata1=new lost+found/#1=fsck"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mount(t *testing.T, source, dir, kind string, flags uintptr) {
	t.Helper()
	noError(t, os.MkdirAll(dir, 0o700))
	if err := unix.Mount(source, dir, kind, flags, ""); err != nil {
		t.Skipf("cannot mount here: %v", err)
	}
	t.Cleanup(func() { noError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

// mountedWithCopy returns a bind mount with old data and a sealed copy.
func mountedWithCopy(t *testing.T) Place {
	t.Helper()
	p := Place(filepath.Join(t.TempDir(), "my sql"))
	mount(t, t.TempDir(), string(p), "", unix.MS_BIND)
	for _, name := range []string{"ibdata1", "app/t.ibd", "bin.000001"} {
		write(t, filepath.Join(string(p), name), "old")
	}
	write(t, filepath.Join(string(p), lostFound, "#1"), "fsck")
	copied(t, p, "r1")
	write(t, filepath.Join(p.Copy(), "app/t.ibd"), "new")
	return p
}

// files lists the files below dir with their contents, except for the work directory.
func files(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if path == workDir {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() {
			return err
		}
		b, _ := os.ReadFile(filepath.Join(dir, path))
		all = append(all, path+"="+string(b))
		return nil
	}))
	return strings.Join(all, " ")
}

func requireFiles(t *testing.T, dir, want string) {
	t.Helper()
	if got := files(t, dir); got != want {
		t.Fatalf("%s has %q, want %q", dir, got, want)
	}
}

func TestMountPoint_PutAndBack(t *testing.T) {
	p := mountedWithCopy(t)
	old := p.OldName(noon)
	if look, err := p.Look(); err != nil || look.Bytes != 9 {
		t.Errorf("Look is %+v, %v; want the 9 bytes of the old data", look, err)
	}
	for range 2 {
		noError(t, p.Put("r1", old))
		requireFiles(t, string(p), newFiles)
		requireFiles(t, old, "app/t.ibd=old bin.000001=old ibdata1=old")
	}
	if !exists(filepath.Join(p.work(), workNote)) {
		t.Error("mariadb-backup would take the work directory for an empty database")
	}
	noError(t, p.Back(old))
	requireFiles(t, string(p), oldFiles)
	if exists(p.work()) {
		t.Error("the empty work directory was left behind")
	}
}

func TestMountPoint_CrashAtEveryStep(t *testing.T) {
	for _, back := range []bool{false, true} {
		for done, more := 0, true; more; done++ {
			more = false
			t.Run(fmt.Sprintf("back=%t/%d", back, done), func(t *testing.T) {
				p := mountedWithCopy(t)
				old := p.OldName(noon)
				source, from, to, want := p.Copy(), p.incoming(), old, newFiles
				if back {
					noError(t, p.Put("r1", old))
					source, from, to, want = old, p.restoring(), p.rejected(), oldFiles
				}
				noError(t, p.beginMove(source, from))
				steps := p.moveSteps(from, to)
				more = done < len(steps)
				for _, step := range steps[:done] {
					noError(t, step())
				}

				if got := files(t, string(p)); !p.isStartBlocked() && got != oldFiles && got != newFiles {
					t.Errorf("a server could start on %q", got)
				}
				if !back && !p.Holds("r1") {
					t.Error("the copy does not count as placed, so the node would not be held")
				}
				if name := filepath.Join(string(p), "app"); p.isStartBlocked() && !exists(name) {
					write(t, name, "from a failed start")
				}
				noError(t, p.Clear())
				noError(t, p.FinishMove(old))
				requireFiles(t, string(p), want)
				if !back {
					requireFiles(t, old, "app/t.ibd=old bin.000001=old ibdata1=old")
				}
			})
		}
	}
}

func TestMountPoint_BackToEmptyDirectory(t *testing.T) {
	p := Place(filepath.Join(t.TempDir(), "mysql"))
	mount(t, "tmpfs", string(p), "tmpfs", 0)
	copied(t, p, "r1")
	noError(t, errors.Join(p.Put("r1", p.OldName(noon)), p.Back(p.OldName(noon))))
	requireFiles(t, string(p), "")
}

func TestMountPoint_NestedMountIsRefused(t *testing.T) {
	p := mountedWithCopy(t)
	mount(t, "tmpfs", filepath.Join(string(p), "logs"), "tmpfs", 0)
	if _, err := p.Look(); err == nil || !strings.Contains(err.Error(), "logs is a mount point") {
		t.Errorf("Look: %v", err)
	}
}

func TestResolve_MeasuresAndReplacesTheLinkTarget(t *testing.T) {
	volume, link := t.TempDir(), filepath.Join(t.TempDir(), "mysql")
	const capacity = 1 << 20
	mount(t, "tmpfs", volume, "tmpfs", 0)
	noError(t, unix.Mount("", volume, "", unix.MS_REMOUNT, fmt.Sprint("size=", capacity)))
	write(t, filepath.Join(volume, "data", "ibdata1"), "old")
	noError(t, os.Symlink(filepath.Join(volume, "data"), link))

	p := Resolve(link)
	if look, err := p.Look(); err != nil || look.Free == 0 || look.Free > capacity {
		t.Errorf("Look is %+v, %v; want the free space of the volume", look, err)
	}
	copied(t, p, "r1")
	noError(t, p.Put("r1", p.OldName(noon)))
	requireFiles(t, link, "baton-copy=r1 ibdata1=new")
	if Resolve(link) != p {
		t.Error("the link was changed")
	}
}
