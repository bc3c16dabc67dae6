package txreport

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/baton-db/baton/internal/core/gtid"
)

const rolledBackBlocker = "the server's crash recovery has already rolled back these transactions"

const decryptScript = "/usr/share/baton/decrypt-binlogs.sh"

// CanReadCopies reports whether the job has logs that the decoder can read without a server.
func (j ReportJob) CanReadCopies() bool {
	return len(j.Files) > 0 && !slices.ContainsFunc(j.Files, IsEncrypted)
}

// writeUnreadableReport writes a report that names no transactions, and keeps the job's logs.
func (j ReportJob) writeUnreadableReport(ctx context.Context, dir string) (Summary, error) {
	w, err := newReportWriter(j, dir)
	if err != nil {
		return Summary{}, err
	}
	defer w.closeFiles()
	s := newSummary(j)
	s.Unreadable = j.AckStatusOf(gtid.Set{})
	s.addFindings(j.Notes...)
	s.setCannotUndoReason(rolledBackBlocker)
	if len(j.Files) > 0 {
		if err := (UndoInfo{File: filepath.Base(j.Files[0])}).PreserveLogs(ctx, j.Files, dir); err != nil {
			return Summary{}, err
		}
		s.addFindings(fmt.Sprintf("%s/ has the encrypted log from before the restart. To read it, use %s", SavedBinlogDir, decryptScript))
	}
	if err := w.finish(s); err != nil {
		return Summary{}, err
	}
	return s, syncDir(dir)
}
