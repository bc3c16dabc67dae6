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

	"github.com/baton-db/baton/internal/platform/testsuite"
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

func mountForTest(t *testing.T, source, dir, kind string, flags uintptr) {
	t.Helper()
	testsuite.RequireRoot(t)
	noError(t, os.MkdirAll(dir, 0o700))
	if err := unix.Mount(source, dir, kind, flags, ""); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "cannot mount here: %v", err)
	}
	t.Cleanup(func() { noError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

// mountedWithCopy returns a bind mount with old data and a sealed copy.
func mountedWithCopy(t *testing.T) Dir {
	t.Helper()
	p := Dir(filepath.Join(t.TempDir(), "my sql"))
	mountForTest(t, t.TempDir(), string(p), "", unix.MS_BIND)
	for _, name := range []string{"ibdata1", "app/t.ibd", "bin.000001"} {
		writeTestFile(t, filepath.Join(string(p), name), "old")
	}
	writeTestFile(t, filepath.Join(string(p), lostFoundName, "#1"), "fsck")
	createSealedCopy(t, p, "r1")
	writeTestFile(t, filepath.Join(p.StagedCopyPath(), "app/t.ibd"), "new")
	return p
}

// listFiles lists the files below dir with their contents, except for the work directory.
func listFiles(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if path == workDirName {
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
	if got := listFiles(t, dir); got != want {
		t.Fatalf("%s has %q, want %q", dir, got, want)
	}
}

func TestMountPoint_InstallsCopyAndRestoresOldData(t *testing.T) {
	p := mountedWithCopy(t)
	old := p.OldDataPath(testTime)
	if info, err := p.Inspect(); err != nil || info.Bytes != 9 {
		t.Errorf("Inspect returned %+v, %v; want the 9 bytes of the old data", info, err)
	}
	for range 2 {
		noError(t, p.InstallCopy("r1", old))
		requireFiles(t, string(p), newFiles)
		requireFiles(t, old, "app/t.ibd=old bin.000001=old ibdata1=old")
	}
	if !exists(filepath.Join(p.workDirPath(), workReadmeName)) {
		t.Error("the README is missing, so mariadb-backup would copy the work directory as an empty database")
	}
	noError(t, p.RestoreOldData(old))
	requireFiles(t, string(p), oldFiles)
	if exists(p.workDirPath()) {
		t.Error("the empty work directory was left behind")
	}
}

func TestMountPoint_DataMoveRecoversFromCrashAtEveryStep(t *testing.T) {
	for _, back := range []bool{false, true} {
		for done, more := 0, true; more; done++ {
			more = false
			t.Run(fmt.Sprintf("back=%t/%d", back, done), func(t *testing.T) {
				p := mountedWithCopy(t)
				old := p.OldDataPath(testTime)
				source, from, to, want := p.StagedCopyPath(), p.incomingDataDir(), old, newFiles
				if back {
					noError(t, p.InstallCopy("r1", old))
					source, from, to, want = old, p.pendingRestoreDir(), p.rejectedDataDir(), oldFiles
				}
				noError(t, p.beginDataReplacement(source, from))
				steps := p.remainingMoveSteps(from, to)
				more = done < len(steps)
				for _, step := range steps[:done] {
					noError(t, step())
				}

				if got := listFiles(t, string(p)); !p.isServerStartBlocked() && got != oldFiles && got != newFiles {
					t.Errorf("a server could start on %q", got)
				}
				if !back && !p.ContainsClonedData("r1") {
					t.Error("the copy is not reported as installed, so the node would not be held")
				}
				if name := filepath.Join(string(p), "app"); p.isServerStartBlocked() && !exists(name) {
					writeTestFile(t, name, "from a failed start")
				}
				noError(t, p.RemoveStaging())
				noError(t, p.FinishDataSwap(old))
				requireFiles(t, string(p), want)
				if !back {
					requireFiles(t, old, "app/t.ibd=old bin.000001=old ibdata1=old")
				}
			})
		}
	}
}

func TestMountPoint_RestoresEmptyDirectory(t *testing.T) {
	p := Dir(filepath.Join(t.TempDir(), "mysql"))
	mountForTest(t, "tmpfs", string(p), "tmpfs", 0)
	createSealedCopy(t, p, "r1")
	noError(t, errors.Join(p.InstallCopy("r1", p.OldDataPath(testTime)), p.RestoreOldData(p.OldDataPath(testTime))))
	requireFiles(t, string(p), "")
}

func TestMountPoint_NestedMountIsRefused(t *testing.T) {
	p := mountedWithCopy(t)
	mountForTest(t, "tmpfs", filepath.Join(string(p), "logs"), "tmpfs", 0)
	if _, err := p.Inspect(); err == nil || !strings.Contains(err.Error(), "logs is a mount point") {
		t.Errorf("Inspect returned %v, want a nested mount point error", err)
	}
}

func TestResolve_MeasuresAndReplacesTheLinkTarget(t *testing.T) {
	volume, link := t.TempDir(), filepath.Join(t.TempDir(), "mysql")
	const capacity = 1 << 20
	mountForTest(t, "tmpfs", volume, "tmpfs", 0)
	noError(t, unix.Mount("", volume, "", unix.MS_REMOUNT, fmt.Sprint("size=", capacity)))
	writeTestFile(t, filepath.Join(volume, "data", "ibdata1"), "old")
	noError(t, os.Symlink(filepath.Join(volume, "data"), link))

	p := Resolve(link)
	if info, err := p.Inspect(); err != nil || info.FreeBytes == 0 || info.FreeBytes > capacity {
		t.Errorf("Inspect returned %+v, %v; want the free space of the volume", info, err)
	}
	createSealedCopy(t, p, "r1")
	noError(t, p.InstallCopy("r1", p.OldDataPath(testTime)))
	requireFiles(t, link, "baton-copy=r1 ibdata1=new")
	if Resolve(link) != p {
		t.Error("the link was changed")
	}
}
