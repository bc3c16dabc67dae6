package datadir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

var testTime = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

// newOldDataDir creates a data directory with old data in a temporary parent directory.
func newOldDataDir(t *testing.T) Dir {
	t.Helper()
	p := Dir(filepath.Join(t.TempDir(), "mysql"))
	writeTestFile(t, filepath.Join(string(p), "ibdata1"), "old")
	return p
}

func writeTestFile(t *testing.T, file, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(file), 0o755)
	if err == nil {
		err = os.WriteFile(file, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// describeLayout lists the data directory and its siblings, each with the content of its ibdata1.
func describeLayout(t *testing.T, p Dir) string {
	t.Helper()
	var parts []string
	entries, err := os.ReadDir(filepath.Dir(string(p)))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		b, _ := os.ReadFile(filepath.Join(filepath.Dir(string(p)), e.Name(), "ibdata1"))
		parts = append(parts, strings.TrimSpace(e.Name()+" "+string(b)))
	}
	return strings.Join(parts, ", ")
}

// createSealedCopy creates a complete copy in the staging directory.
func createSealedCopy(t *testing.T, p Dir, id string) {
	t.Helper()
	info, err := p.Inspect()
	if err == nil {
		err = p.BeginCopy(info, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	writeTestFile(t, filepath.Join(p.StagedCopyPath(), "ibdata1"), "new")
	if err := p.FinalizeCopy(info, nil, id); err != nil {
		t.Fatal(err)
	}
}

func TestInstallCopy_ReplacesAndRestoresData(t *testing.T) {
	p := newOldDataDir(t)
	old := p.OldDataPath(testTime)
	createSealedCopy(t, p, "r1")
	if got := describeLayout(t, p); got != "mysql old, mysql.reclone" || p.ContainsClonedData("r1") {
		t.Fatalf("creating the copy changed the data: %s", got)
	}
	for range 2 { // the second call simulates a retry after a crash
		if err := p.InstallCopy("r1", old); err != nil {
			t.Fatal(err)
		}
		if got := describeLayout(t, p); got != "mysql new, mysql.before-reclone-20261121-120000.000 old" || !p.ContainsClonedData("r1") ||
			p.ContainsClonedData("r2") || p.ContainsClonedData("") {
			t.Fatalf("wrong layout after InstallCopy: %s", got)
		}
	}

	if err := p.RestoreOldData(old); err != nil {
		t.Fatal(err)
	}
	if got := describeLayout(t, p); got != "mysql old" || p.ContainsClonedData("r1") {
		t.Errorf("wrong layout after RestoreOldData: %s", got)
	}
}

// TestBeginCopy_CopiesSELinuxLabel checks the copy's label. With a different label, SELinux does
// not let the server open the copy.
func TestBeginCopy_CopiesSELinuxLabel(t *testing.T) {
	testsuite.RequireRoot(t)
	const name, label = "security.selinux", "system_u:object_r:mysqld_db_t:s0"
	p := newOldDataDir(t)
	if err := unix.Lsetxattr(string(p), name, []byte(label), 0); err != nil {
		t.Skipf("cannot set SELinux labels here: %v", err)
	}
	info, err := p.Inspect()
	if err == nil {
		err = p.BeginCopy(info, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 100)
	if n, err := unix.Lgetxattr(p.StagedCopyPath(), name, got); err != nil || string(got[:n]) != label {
		t.Errorf("the copy has label %q, %v", got[:max(n, 0)], err)
	}
}

func TestInstallCopy_ResumesAfterCrashBeforeRename(t *testing.T) {
	p := newOldDataDir(t)
	createSealedCopy(t, p, "r1")
	if err := unix.Renameat2(unix.AT_FDCWD, p.StagedCopyPath(), unix.AT_FDCWD, string(p), unix.RENAME_EXCHANGE); err != nil {
		t.Fatal(err)
	}
	s := RecloneState{ID: "r1", Dir: p}
	if !s.IsCopyInstalled() {
		t.Fatal("the copy is not reported as installed")
	}
	if err := p.InstallCopy("r1", p.OldDataPath(testTime)); err != nil {
		t.Fatal(err)
	}
	if got := describeLayout(t, p); got != "mysql new, mysql.before-reclone-20261121-120000.000 old" {
		t.Errorf("wrong layout after the resumed InstallCopy: %s", got)
	}
	if err := p.RemoveCopyMarker(); err != nil || s.IsCopyInstalled() {
		t.Errorf("the copy still counts as unfinished after its marker was removed: %v", err)
	}
}

func TestInstallCopy_RefusesDataInUse(t *testing.T) {
	p := newOldDataDir(t)
	createSealedCopy(t, p, "r1")
	f, err := os.OpenFile(filepath.Join(string(p), "ibdata1"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	// Use an open file description lock to simulate another process, because a process never
	// conflicts with its own POSIX locks.
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock); err != nil {
		t.Fatal(err)
	}
	before := describeLayout(t, p)
	if err := p.InstallCopy("r1", p.OldDataPath(testTime)); !errors.Is(err, ErrInUse) {
		t.Errorf("InstallCopy returned %v, want ErrInUse", err)
	}
	if got := describeLayout(t, p); got != before {
		t.Errorf("the layout changed from %s to %s", before, got)
	}
}

func TestInspect_ExplainsUnusableDirectory(t *testing.T) {
	dir := t.TempDir()
	writeTestFile(t, filepath.Join(dir, "file"), "")
	if err := os.Symlink("nothing", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for place, want := range map[Dir]string{
		Dir(filepath.Join(dir, "nothing")): "owned by the system user",
		Dir(filepath.Join(dir, "file")):    "not a directory",
		Dir(filepath.Join(dir, "link")):    "does not exist",
	} {
		if _, err := place.Inspect(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", place, err, want)
		}
	}

	p := newOldDataDir(t)
	if l, err := p.Inspect(); err != nil || l.Bytes != 3 || l.FreeBytes == 0 || l.OwnerUID != os.Getuid() {
		t.Errorf("%+v, %v", l, err)
	}
}

func TestRecloneJournal_LoadReturnsLastSavedState(t *testing.T) {
	j := RecloneJournal(filepath.Join(t.TempDir(), "reclone.json"))
	if s, err := j.Load(); err != nil || !reflect.DeepEqual(s, RecloneState{}) || s.IsCopyInstalled() {
		t.Fatalf("%+v, %v", s, err)
	}
	want := RecloneState{ID: "r1", Dir: "/a", Donor: "db2", OldDataPath: "/b", BinlogState: "0-1-5"}
	if err := errors.Join(j.Save(RecloneState{ID: "r0"}), j.Save(want)); err != nil {
		t.Fatal(err)
	}
	if s, err := j.Load(); err != nil || !reflect.DeepEqual(s, want) {
		t.Errorf("%+v, %v", s, err)
	}
	if err := errors.Join(j.Clear(), j.Clear()); err != nil {
		t.Error(err)
	}
	writeTestFile(t, string(j), "{")
	if _, err := j.Load(); err == nil {
		t.Error("a damaged journal was loaded without an error")
	}
}

// The errors of a failed program and of a broken stream must be reported with their original
// messages.
func TestBackupTool_ReportsInterruptedCopy(t *testing.T) {
	dir := t.TempDir()
	script := func(name, text string) string {
		path := filepath.Join(dir, name)
		writeTestFile(t, path, "#!/bin/sh\n"+text)
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
		return path
	}

	tool := BackupTool{
		BackupProgram: script("backup", "echo some data; echo 'line one' >&2; echo 'Error: no privilege' >&2; exit 3\n"),
		UnpackProgram: script("unpack", "cat > \"$3/got\"\n"),
	}
	var out bytes.Buffer
	if err := tool.SendBackup(t.Context(), BackupLogin{}, filepath.Join(dir, "scratch"), &out); err == nil ||
		!strings.Contains(err.Error(), "no privilege") || strings.Contains(err.Error(), "line one") {
		t.Errorf("Send returned %v, want only the program's error line", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "scratch")); !errors.Is(err, os.ErrNotExist) {
		t.Error("the credentials file was not removed")
	}
	broken := errors.New("the connection broke")
	if err := tool.ReceiveBackup(t.Context(), io.MultiReader(strings.NewReader("some"), iotest.ErrReader(broken)),
		dir); !errors.Is(err, broken) {
		t.Errorf("Receive returned %v, want the stream's error", err)
	}

	// Receive must read the stream to its end even if the program exits early, because the stream
	// can still fail.
	tool.UnpackProgram = script("early", "head -c 4 > /dev/null\n")
	late := io.MultiReader(strings.NewReader(strings.Repeat("x", 1<<20)), iotest.ErrReader(broken))
	if err := tool.ReceiveBackup(t.Context(), late, dir); !errors.Is(err, broken) {
		t.Errorf("Receive returned %v, want the error at the end of the stream", err)
	}
	tool.UnpackProgram = script("hidden", "echo 'mbstream: invalid filename .cache/db.opt' >&2\n")
	if err := tool.ReceiveBackup(t.Context(), strings.NewReader(""), dir); err == nil || !strings.Contains(err.Error(), ".cache") {
		t.Errorf("Receive returned %v, want an error for the incomplete copy", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := tool.ReceiveBackup(ctx, strings.NewReader(""), dir); err == nil {
		t.Error("Receive succeeded with a canceled context")
	}
}

func TestReadBackupGTID_ParsesBinlogInfoFile(t *testing.T) {
	for text, want := range map[string]string{
		"binlog.000001\t3585\t0-11-10\n":          "0-11-10",
		"binlog.000001\t3585\t0-11-10,1-11-7\n":   "0-11-10,1-11-7",
		"binlog.000001\t3585\t0-11-10,\n1-11-7\n": "0-11-10,1-11-7",
		"binlog.000001\t3585\n":                   "",
		"":                                        "",
	} {
		dir := t.TempDir()
		writeTestFile(t, filepath.Join(dir, "xtrabackup_binlog_info"), text)
		if got, err := readBackupGTID(dir); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}

	if _, err := readBackupGTID(t.TempDir()); err == nil {
		t.Error("want an error for a copy without a position file")
	}
}
