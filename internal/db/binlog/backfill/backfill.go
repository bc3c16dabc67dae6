// Package backfill transfers transactions from the binary log of a failed server to a receiving
// server that lacks them. On the failed server's host, OfflineBinlog finds the missing transactions
// in the log files and streams them. ReplicationSource then serves them to the receiving server
// through normal replication.
//
// The package never modifies a log and never queries a server. It transfers only complete
// transactions, unchanged and in order. They must directly follow the last transactions of the
// receiving server; otherwise nothing is transferred.
//
// Baton does not execute the events as statements. The receiving server's own replication threads
// process them. The events are therefore applied under read_only, with replication privileges and
// their original GTIDs, even if Baton does not understand their format.
package backfill

import (
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

// Errors that explain why no transactions can be transferred.
var (
	// ErrDiverged means that the dead server and the receiving server each have a transaction that
	// the other lacks.
	ErrDiverged = errors.New("the two servers have diverged")
	// ErrPurged means that the binary log starts after the first transaction that the receiving
	// server lacks.
	ErrPurged = errors.New("the required transactions have been purged from the log")
	// ErrUnreadable means that the binary log is damaged or in a format that cannot be transferred.
	ErrUnreadable = errors.New("the log cannot be read")
)

// MissingTransactions describes the transactions at the end of a binary log that the receiving
// server lacks.
type MissingTransactions struct {
	Transactions uint64   `json:"transactions"` // number of complete transactions
	Set          gtid.Set `json:"set,omitzero"` // the GTIDs of the complete transactions
	Bytes        int64    `json:"bytes"`
	// Truncation describes the incomplete transaction or event at the end of the log. An incomplete
	// transaction was never committed. Truncation is empty if the log ends with a complete
	// transaction.
	Truncation string `json:"torn,omitempty"`
	// Server and Version are the server ID and server version from the log's format description
	// event.
	Server  uint32 `json:"server"`
	Version string `json:"version"`
	// Checksums reports whether the events have checksums.
	Checksums bool `json:"checksums,omitempty"`

	fileRanges []fileRange
}

// fileRange is a byte range in one binary log file.
type fileRange struct {
	path       string
	start, end int64
	checksums  bool
	// descriptionOffset is the offset of the format description event for the range. 0 means the
	// file's first event.
	descriptionOffset int64
}

// StatusMessage is a JSON line that SendMissingTransactions writes before the binary log events.
// Any number of progress messages is followed by one message with the result or an error.
type StatusMessage struct {
	BytesScanned int64                `json:"looked,omitempty"` // bytes of the binary log scanned so far
	Found        *MissingTransactions `json:"found,omitempty"`
	ErrorText    string               `json:"why,omitempty"`
	ErrorKind    string               `json:"kind,omitempty"` // diverged, purged or unreadable; empty for other errors
}

var errorsByKind = map[string]error{"diverged": ErrDiverged, "purged": ErrPurged, "unreadable": ErrUnreadable}

// errorToMessage converts an error to a StatusMessage.
func errorToMessage(err error) StatusMessage {
	t := StatusMessage{ErrorText: err.Error()}
	for kind, is := range errorsByKind {
		if errors.Is(err, is) {
			t.ErrorKind = kind
		}
	}
	return t
}

// toError returns the error that the message reports, or nil.
func (t StatusMessage) toError() error {
	if t.ErrorText == "" {
		return nil
	}
	if is := errorsByKind[t.ErrorKind]; is != nil {
		return remoteError{t.ErrorText, is}
	}
	return errors.New(t.ErrorText)
}

type remoteError struct {
	text     string
	sentinel error
}

func (t remoteError) Error() string { return t.text }
func (t remoteError) Unwrap() error { return t.sentinel }

// progressInterval is the interval at which SendMissingTransactions reports progress while it scans
// the binary log.
const progressInterval = 200 * time.Millisecond

func divergedError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDiverged, fmt.Sprintf(format, args...))
}

func unreadableError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrUnreadable, fmt.Sprintf(format, args...))
}
