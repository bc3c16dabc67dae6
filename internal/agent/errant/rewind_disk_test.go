package errant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// largeHistory writes 1.5 MB to an older binary log, and twice as much to the current one.
var largeHistory = []string{"CREATE TABLE app.large (id INT PRIMARY KEY, v LONGBLOB)",
	"INSERT INTO app.large SELECT id, REPEAT('x', 500000) FROM app.t", "FLUSH BINARY LOGS", "UPDATE app.large SET id = id + 10"}

func TestRewind_SavesOnlyNeededLogsAndChecksSpace(t *testing.T) {
	d := newDivergedServer(t)
	d.resetAndDiverge(t, largeHistory...)
	d.diverge(t, "DELETE FROM app.t")
	d.rewindWithSmallDisk(t)
}

// The binary log of 600 kB fits into the usable 1 MiB, but the text files do not.
func TestReport_LeavesReservedDiskSpaceFree(t *testing.T) {
	d := newDivergedServer(t)
	d.resetAndDiverge(t, largeHistory[0])
	d.diverge(t, "INSERT INTO app.large SELECT id, REPEAT('x', 200000) FROM app.t")
	a := d.r.auditor
	a.AuditDir = t.TempDir()
	if err := unix.Mount("tmpfs", a.AuditDir, "tmpfs", 0, "size=65m"); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "mounting a file system needs root: %v", err)
	}
	defer unix.Unmount(a.AuditDir, unix.MNT_DETACH)
	must(t, os.Mkdir(filepath.Join(a.AuditDir, ".unfinished-1"), 0o700)) // from a killed agent
	_, err := Open(a.Options)
	must(t, err)

	status := a.findOrCreateReport(t.Context(), a.latestNodeState).toErrantSummary()
	if left, _ := os.ReadDir(a.AuditDir); !strings.Contains(status.What, "would leave less than 64 MiB") || len(left) > 0 {
		t.Fatalf("without space, the status is %+v and the disk has %v", status, left)
	}
	must(t, unix.Mount("", a.AuditDir, "", unix.MS_REMOUNT, "size=80m"))
	must(t, a.findOrCreateReport(t.Context(), a.latestNodeState).err)
}

// rewindWithSmallDisk reports and rewinds the deletion of three rows. The reports are on their own file
// system, which first has no usable space, and then 1 MiB.
func (d *divergedServer) rewindWithSmallDisk(t *testing.T) {
	a := d.r.auditor
	a.AuditDir = t.TempDir()
	if err := unix.Mount("tmpfs", a.AuditDir, "tmpfs", 0, "size=60m"); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "mounting a file system needs root: %v", err)
	}
	defer unix.Unmount(a.AuditDir, unix.MNT_DETACH)
	status := a.findOrCreateReport(t.Context(), a.latestNodeState).toErrantSummary()
	if left, _ := os.ReadDir(a.AuditDir); status.Undoable || !strings.Contains(status.What, "free 5 MiB") || len(left) > 0 {
		t.Fatalf("without space, the status is %+v and the disk has %v", status, left)
	}

	must(t, unix.Mount("", a.AuditDir, "", unix.MS_REMOUNT, "size=65m"))
	report := a.findOrCreateReport(t.Context(), a.latestNodeState)
	must(t, report.err)
	job, err := a.newReportJob(t.Context(), a.latestNodeState)
	must(t, err)
	_, err = d.rewind()
	must(t, err)
	d.WaitForValue(t, "3", "SELECT COUNT(*) FROM app.t")

	job.Files, err = txreport.ListPreservedLogs(report.Dir)
	must(t, err)
	if saved, err := job.PlanUndo(t.Context()); err != nil || saved.Blocker != "" || len(saved.Rows) != 3 || len(job.Files) != 1 {
		t.Errorf("the saved logs %v contain %+v (%v), want one file with three rows", job.Files, saved, err)
	}
}
