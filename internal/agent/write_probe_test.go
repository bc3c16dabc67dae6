package agent

import (
	"testing"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
)

// Only a write that completed, or that was rejected on purpose, shows that the server works. A
// rejection because of the account or the statement is not evidence of a server failure.
func TestClassifyWrite_MapsAllVerdicts(t *testing.T) {
	for verdict, want := range map[db.Verdict][2]detect.WriteOutcome{
		db.Done:               {detect.WriteDone, detect.WriteDone},
		db.AckWait:            {detect.WriteAwaitsAck, detect.WriteAwaitsAck},
		db.LockWait:           {detect.WriteLocked, detect.WriteLocked},
		db.ReadOnly:           {detect.WriteExpectedError, detect.WriteExpectedError},
		db.NoSchema:           {detect.WriteExpectedError, detect.WriteRefused},
		db.Killed:             {detect.WriteExpectedError, detect.WriteExpectedError},
		db.TooManyConnections: {detect.WriteNoConnection, detect.WriteNoConnection},
		db.DiskFull:           {detect.WriteDiskFull, detect.WriteDiskFull},
		db.DiskReadOnly:       {detect.WriteDiskReadOnly, detect.WriteDiskReadOnly},
		db.NoAnswer:           {detect.WriteTimedOut, detect.WriteTimedOut},
		db.Denied:             {detect.WriteRefused, detect.WriteRefused},
		db.Misfit:             {detect.WriteRefused, detect.WriteRefused},
		db.Lost:               {detect.WriteFailed, detect.WriteFailed},
		db.Failed:             {detect.WriteFailed, detect.WriteFailed},
	} {
		if got := [2]detect.WriteOutcome{classifyOwnWrite(verdict), classifyBusinessWrite(verdict)}; got != want {
			t.Errorf("%s: %v, want %v", verdict, got, want)
		}
	}
}
