package recovery

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

func TestResumedRecovery_ServesAndFencesOnlyWithCurrentPermission(t *testing.T) {
	now := time.Now()
	for name, tt := range map[string]struct {
		change             func(*journal)
		mayServe, mayFence bool
	}{
		"restart in place":        {func(*journal) {}, true, false},
		"crash":                   {func(j *journal) { j.Checked.PID++ }, false, false},
		"reboot":                  {func(j *journal) { j.Checked.BootID = "earlier" }, false, false},
		"frozen host":             {func(j *journal) { j.Checked.At = now.Add(-time.Minute) }, false, false},
		"journal of an old agent": {func(j *journal) { j.Checked = passedCheck{} }, false, false},
		"suspended":               {func(j *journal) { j.Responding = []string{"a1 answers"} }, false, false},
		"continued":               {func(j *journal) { j.IgnoresLostNodes = true }, true, true},
		"continued, then reboot":  {func(j *journal) { j.IgnoresLostNodes, j.Checked.BootID = true, "earlier" }, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := &config.Config{DataDir: t.TempDir(), Shared: config.Shared{Recovery: config.Recovery{Generation: 1}}}
			m := &Manager{opts: Options{Config: c, BootID: "current", Wall: func() time.Time { return now }}}
			j := journal{beginRequest: beginRequest{Settings: c.Shared}, Checked: m.newPassedCheck()}
			tt.change(&j)
			if err := errors.Join(os.MkdirAll(c.StateDir(), 0o700), atomicfile.WriteJSON(m.journalFile(), j), m.loadJournal()); err != nil {
				t.Fatal(err)
			}
			if err := m.AdmitStep(reconcile.StepSetWritable); (err == nil) != tt.mayServe || m.journal.MayHaveWritten != tt.mayServe {
				t.Errorf("making the server writable: %v, with the journal %+v", err, m.journal)
			}
			if err := m.checkMayFence(); (err == nil) != tt.mayFence {
				t.Errorf("fencing: %v", err)
			}
		})
	}
}
