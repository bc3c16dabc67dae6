package reclone

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRecloneResume_ReadsJournalOfEarlierVersions(t *testing.T) {
	r := newRecloneFixture(t)
	at := r.makeCopy(t)
	writeFile(t, string(r.journal()), fmt.Sprintf(`{"id":"r1","dir":%q,"donor":"db2","old":"%s.before-reclone-19700101-000000.000","logged":"0-1-5"}`,
		r.place, r.place))
	if err := r.place.InstallCopy("r1", at.OldDataPath); err != nil {
		t.Fatal(err)
	}
	if why := r.RecoverAtStartup(); !strings.Contains(why, "not finished") {
		t.Errorf("the node is not held: %q", why)
	}
	if detail, err := r.Run(t.Context(), recloneStep); err != nil || !strings.Contains(detail, at.OldDataPath) {
		t.Errorf("Run: %q, %v", detail, err)
	}
}

func TestRecloneResume_CompletesDataMoveInsideMountPoint(t *testing.T) {
	testsuite.RequireRoot(t)
	r := newRecloneFixture(t)
	dir := string(r.place)
	mount := func() {
		if err := unix.Mount(dir, dir, "", unix.MS_BIND, ""); err != nil {
			testsuite.SkipMissing(t, testsuite.Capabilities, "cannot mount here: %v", err)
		}
	}
	mount()
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	at := r.makeCopy(t)
	if err := r.journal().Save(at); err != nil {
		t.Fatal(err)
	}
	if err := unix.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	if why := r.RecoverAtStartup(); !strings.Contains(why, "is not mounted") {
		t.Errorf("without the mount, the node is not held: %q", why)
	}

	mount()
	// The state after a crash that follows the first rename of Put.
	if err := unix.Rename(r.place.StagedCopyPath(), filepath.Join(dir, "baton_reclone", ".incoming")); err != nil {
		t.Fatal(err)
	}
	if why := r.RecoverAtStartup(); !strings.Contains(why, "not finished") || r.data(t) != "new" {
		t.Fatalf("held: %q; the data is %s", why, r.data(t))
	}
	if detail, err := r.Run(t.Context(), recloneStep); err != nil || !strings.Contains(detail, at.OldDataPath) {
		t.Errorf("Run: %q, %v", detail, err)
	}
}

func TestRecloneResume_NodeStaysOutOfServiceUntilNewCopyIsInstalled(t *testing.T) {
	r := newRecloneFixture(t)
	first := r.makeCopy(t)
	if err := r.installCopy(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	second := first
	second.ID, second.UnfinishedCopyPath = "r2", first.OldDataPath+".2"
	if err := r.journal().Save(second); err != nil {
		t.Fatal(err)
	}
	if r.RecoverAtStartup() == "" {
		t.Error("the node is not held although its data is the unfinished first copy")
	}
}

func TestRestoreOldData_KeepsJournalOnFailure(t *testing.T) {
	r := newRecloneFixture(t)
	at := r.makeCopy(t)
	if err := r.installCopy(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	at.OldDataPath = filepath.Dir(string(at.Dir)) // a directory cannot be exchanged with its parent
	if err := r.restoreOldData(t.Context(), at); err == nil {
		t.Fatal("restoreOldData succeeded, want an error")
	}
	if r.RecoverAtStartup() == "" {
		t.Error("the node is not held although its data is the unfinished copy")
	}
}
