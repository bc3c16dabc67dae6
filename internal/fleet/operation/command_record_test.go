package operation

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/platform/proc"
)

func TestMayBeRunningFor_NeedsEvidenceThatCommandEnded(t *testing.T) {
	running, err := proc.Identify(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	reused, missing := running, running
	reused.Start--
	missing.PID = 1 << 30
	encode := func(id proc.ID) string { text, _ := json.Marshal(id); return string(text) }
	for record, want := range map[string]bool{encode(running): true, encode(reused): false, encode(missing): false, "": true, "{": true} {
		command, roll := Command{StateDir: t.TempDir()}, RollProcess{PID: 7}
		if err := os.WriteFile(filepath.Join(command.StateDir, pidFilePrefix(roll.PID)+"1"), []byte(record), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := command.MayBeRunningFor(roll); got != want {
			t.Errorf("with the record %q: got %t, want %t", record, got, want)
		}
	}
}
