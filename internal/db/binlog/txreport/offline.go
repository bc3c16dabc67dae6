package txreport

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/gtid"
)

// This file handles the binary logs of a server that is not running. That server cannot be asked
// for its list of logs. At its next start, crash recovery may remove transactions from the end of
// the logs.

// ListLogsWithSameBaseName lists the binary logs that are in the same directory as log and differ
// from it only in their number, oldest first. It does not query the server, so it works while the
// server is down.
func ListLogsWithSameBaseName(log string) ([]string, error) {
	base, _, ok := splitLogName(log)
	if !ok {
		return nil, fmt.Errorf("list the binary logs in the directory of %s: the file name has no numeric suffix", log)
	}
	entries, err := os.ReadDir(filepath.Dir(log))
	if err != nil {
		return nil, fmt.Errorf("list the binary logs in the directory of %s: %w", log, err)
	}
	numbers := map[string]uint64{}
	var logs []string
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(log), e.Name())
		if b, n, ok := splitLogName(path); ok && b == base && e.Type().IsRegular() {
			numbers[path] = n
			logs = append(logs, path)
		}
	}

	slices.SortFunc(logs, func(a, b string) int { return cmp.Compare(numbers[a], numbers[b]) })
	return logs, nil
}

// ListPreservedLogs lists the binary logs that were saved in a report directory, oldest first.
func ListPreservedLogs(dir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(dir, SavedBinlogDir))
	if err != nil {
		return nil, fmt.Errorf("list the binary logs saved with the report: %w", err)
	}
	for _, e := range entries {
		if log := filepath.Join(dir, SavedBinlogDir, e.Name()); !strings.HasPrefix(e.Name(), ".") {
			if _, _, ok := splitLogName(log); ok {
				return ListLogsWithSameBaseName(log)
			}
		}
	}
	return nil, nil // no logs were saved
}

// splitLogName splits a name such as binlog.000042 into its base name and the number 42.
func splitLogName(path string) (base string, n uint64, ok bool) {
	ext := filepath.Ext(path)
	n, err := strconv.ParseUint(strings.TrimPrefix(ext, "."), 10, 64)
	return strings.TrimSuffix(path, ext), n, err == nil && len(ext) >= 7
}

// LogFilesAfterGTIDs returns the log files that can contain transactions that are not in
// knownGTIDs. isComplete is false if some of those transactions may have been logged before the
// oldest available file.
func (j ReportJob) LogFilesAfterGTIDs(ctx context.Context, knownGTIDs gtid.Set) (files []string, isComplete bool, err error) {
	for i := len(j.Files) - 1; i >= 0; i-- {
		before, hasList, err := j.gtidsBeforeFile(ctx, j.Files[i])
		if err != nil {
			return nil, false, err
		}
		if hasList && knownGTIDs.Contains(before) {
			return j.Files[i:], true, nil
		}
	}
	return j.Files, false, nil
}

// LoggedTransactions describes the complete transactions that ReportJob.TransactionsAfterGTIDs
// found in the binary logs.
type LoggedTransactions struct {
	Complete gtid.Set // the transactions that are complete in the logs
	Count    int
	// DecoderErrors contains the decoder's errors, for example for a damaged log or one that a
	// crash truncated.
	DecoderErrors []string
}

// TransactionsAfterGTIDs returns the complete transactions in the job's logs that are not in knownGTIDs.
// An incomplete transaction was not committed on any server.
func (j ReportJob) TransactionsAfterGTIDs(ctx context.Context, knownGTIDs gtid.Set) (l LoggedTransactions, err error) {
	j.skipRows = true
	var current *transaction
	end := func() {
		if current != nil && current.isComplete() && !current.rolledBack {
			l.Complete = l.Complete.Union(current.gtidSet)
			l.Count++
		}
		current = nil
	}

	visit := func(item any) error {
		if b, is := item.(gtidItem); is {
			end()
			if set, err := gtid.ParseTransaction(b.id); err == nil && !knownGTIDs.Contains(set) {
				current = &transaction{id: b.id, gtidSet: set}
			}
		}
		if current != nil {
			current.trackBeginAndEnd(item)
			if _, is := item.(loggedStatement); is {
				current.statementCount++
			}
		}
		return nil
	}

	for _, f := range j.Files {
		decoderError, err := j.decodeLogFile(ctx, f, &parser{isTransactionWanted: func() bool { return false }, visitItem: visit})
		if err != nil {
			return l, fmt.Errorf("list the transactions in %s: %w", f, err)
		}
		if decoderError != "" {
			l.DecoderErrors = append(l.DecoderErrors, decoderError)
		}
		end() // a transaction never continues in the next file
	}

	return l, nil
}
