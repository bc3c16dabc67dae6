package db

import "time"

// ProbeOutcome classifies the outcome of a health probe or another SQL statement.
type ProbeOutcome string

// The possible outcomes of a probe.
const (
	// VerdictOK means that the statement succeeded.
	VerdictOK ProbeOutcome = "done"
	// VerdictAckWait means that the commit is waiting for a semi-sync acknowledgement from a
	// replica. The server itself is healthy.
	VerdictAckWait ProbeOutcome = "waits-for-acknowledgement"
	// VerdictLockWait means that another session, such as a backup, holds a lock. The server itself
	// is healthy.
	VerdictLockWait ProbeOutcome = "locked"
	// VerdictReadOnly means that the server rejects writes because it is read-only.
	VerdictReadOnly ProbeOutcome = "read-only"
	// VerdictNoSchema means that Baton's schema does not exist yet.
	VerdictNoSchema ProbeOutcome = "no-schema"
	// VerdictTooManyConnections means that the server has reached its connection limit.
	VerdictTooManyConnections ProbeOutcome = "too-many-connections"
	// VerdictDiskFull means that there is no disk space for the write.
	VerdictDiskFull ProbeOutcome = "disk-full"
	// VerdictDiskReadOnly means that the disk rejects writes.
	VerdictDiskReadOnly ProbeOutcome = "disk-read-only"
	// VerdictDenied means that the server rejects the account, or that the account lacks a
	// privilege.
	VerdictDenied ProbeOutcome = "denied"
	// VerdictBadStatement means that the statement is invalid SQL or does not match the server's
	// schema or data.
	VerdictBadStatement ProbeOutcome = "does-not-fit"
	// VerdictKilled means that the probe's session was killed. The next probe opens a new session.
	VerdictKilled ProbeOutcome = "killed"
	// VerdictConnectionLost means that the connection attempt failed or that the server closed the
	// connection.
	VerdictConnectionLost ProbeOutcome = "connection-lost"
	// VerdictTimeout means that the server did not respond before the deadline.
	VerdictTimeout ProbeOutcome = "no-answer"
	// VerdictFailed means that the server returned an error that no other verdict covers.
	VerdictFailed ProbeOutcome = "failed"
)

// ProbeResult is the result of one health probe of a server.
type ProbeResult struct {
	Verdict  ProbeOutcome
	Duration time.Duration
	Detail   string // the server's error message, or the state of the stuck statement
	// RefusalReason explains why the server refused the write probe. A refusal says nothing about
	// the server's health. If the probe then wrote with a fallback account, the other fields
	// describe that second write.
	RefusalReason string
}

// ServerResponded reports whether the server sent any response, including an error. It is false for
// a frozen or unreachable server.
func (a ProbeResult) ServerResponded() bool {
	switch a.Verdict {
	case VerdictTimeout, VerdictConnectionLost:
		return false
	}
	return a.Verdict != ""
}
