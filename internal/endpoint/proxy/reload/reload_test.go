package reload_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/proxy/reload"
)

func TestFindProcess_ValidatesPIDFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	gone := exec.Command("true")
	if err := gone.Run(); err != nil {
		t.Fatal(err)
	}
	self, mine := strconv.Itoa(os.Getpid()), func(p reload.Process) bool {
		return p.PID == os.Getpid() &&
			p.Args[0] == os.Args[0] && p.Name != ""
	}
	for name, tt := range map[string]struct {
		content string
		is      func(reload.Process) bool
		wantErr string
		absent  bool
	}{
		"this process": {self + "\n", mine, "", false},
		"PID of another program": {self, func(reload.Process) bool { return false },
			"thing is not running: process " + self + " from " + file + " is ", true},
		"exited process": {strconv.Itoa(gone.Process.Pid), mine,
			"thing is not running: process " + strconv.Itoa(gone.Process.Pid) + " from " + file + " has exited", true},
		"empty file":       {"\n", mine, "thing is not running: " + file + " is empty", true},
		"not a number":     {"x", mine, `find thing: ` + file + " contains \"x\", which is not a valid PID", false},
		"PID -1":           {"-1", mine, "contains \"-1\", which is not a valid PID", false},
		"PID of init":      {"1", mine, "contains \"1\", which is not a valid PID", false},
		"PID out of range": {"99999999999999999999", mine, "which is not a valid PID", false},
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(file, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := reload.FindProcess("thing", file, tt.is)
			if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) ||
				errors.Is(err, reload.ErrNotRunning) != tt.absent {
				t.Errorf("unexpected error: %v", err)
			}
		})
	}

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if _, err := reload.FindProcess("thing", file, mine); !errors.Is(err, reload.ErrNotRunning) ||
		!strings.Contains(err.Error(), "is not running: "+file) {
		t.Errorf("without a file: %v", err)
	}
}

func TestConfigWriteTimeFile_ShowsIfProcessStartedAfterConfigWrite(t *testing.T) {
	placed := reload.NewConfigWriteTimeFile(filepath.Join(t.TempDir(), "state", "web.json"))
	if filepath.Base(placed.File) != "web-loaded.json" {
		t.Errorf("the placement file is %s", placed.File)
	}
	if since, err := placed.LoadWriteTime(); since != 0 || err != nil {
		t.Errorf("without a placement file: %d, %v", since, err)
	}
	now := reload.TicksSinceBoot()
	if err := placed.SaveWriteTime(now); err != nil {
		t.Fatal(err)
	}
	if since, err := placed.LoadWriteTime(); since != now || err != nil {
		t.Errorf("wrote %d, but Since() = %d, %v", now, since, err)
	}
	if began, err := reload.ProcessStartTicks(os.Getpid()); began > now || err != nil {
		t.Errorf("this process started at %d, later than the current tick %d (%v)", began, now, err)
	}
	if err := reload.WaitForNextTick(t.Context(), now); err != nil {
		t.Fatal(err)
	}
	child := exec.Command("cat")
	in, err := child.StdinPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer in.Close()
	if began, err := reload.ProcessStartTicks(child.Process.Pid); began <= now || err != nil {
		t.Errorf("a process started after tick %d has start tick %d (%v)", now, began, err)
	}
	for name, text := range map[string]string{"a torn file counts as written just now": `{"boot":"`,
		"a file from an earlier boot counts as read by all processes": `{"boot":"another","ticks":7}`} {
		if err := os.WriteFile(placed.File, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		since, err := placed.LoadWriteTime()
		if torn := strings.HasPrefix(name, "a torn"); err != nil || torn && since <= now || !torn && since != 0 {
			t.Errorf("%s: %d, %v", name, since, err)
		}
	}
}
