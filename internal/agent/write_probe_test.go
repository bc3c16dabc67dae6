package agent

import (
	"testing"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
)

// Only a write that completed, or that was rejected on purpose, shows that the server works. A
// rejection because of the account or the statement is not evidence of a server failure.
func TestClassifyWrite_MapsEveryProbeResultToOutcome(t *testing.T) {
	for verdict, want := range map[db.ProbeOutcome][2]detect.WriteOutcome{
		db.VerdictOK:                 {detect.WriteDone, detect.WriteDone},
		db.VerdictAckWait:            {detect.WriteAwaitsAck, detect.WriteAwaitsAck},
		db.VerdictLockWait:           {detect.WriteLocked, detect.WriteLocked},
		db.VerdictReadOnly:           {detect.WriteExpectedError, detect.WriteExpectedError},
		db.VerdictNoSchema:           {detect.WriteExpectedError, detect.WriteRefused},
		db.VerdictKilled:             {detect.WriteExpectedError, detect.WriteExpectedError},
		db.VerdictTooManyConnections: {detect.WriteNoConnection, detect.WriteNoConnection},
		db.VerdictDiskFull:           {detect.WriteDiskFull, detect.WriteDiskFull},
		db.VerdictDiskReadOnly:       {detect.WriteDiskReadOnly, detect.WriteDiskReadOnly},
		db.VerdictTimeout:            {detect.WriteTimedOut, detect.WriteTimedOut},
		db.VerdictDenied:             {detect.WriteRefused, detect.WriteRefused},
		db.VerdictBadStatement:       {detect.WriteRefused, detect.WriteRefused},
		db.VerdictConnectionLost:     {detect.WriteFailed, detect.WriteFailed},
		db.VerdictFailed:             {detect.WriteFailed, detect.WriteFailed},
	} {
		if got := [2]detect.WriteOutcome{classifyBuiltinWriteProbe(verdict), classifyCustomWriteProbe(verdict)}; got != want {
			t.Errorf("%s: %v, want %v", verdict, got, want)
		}
	}
}
