package sqlbase

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// The container has its own directory with a shell as its binary, and an absolute symbolic link to its
// option file. The host has another file at the link's target.
func TestContainer_OptionsAreReadWithoutRunningItsBinary(t *testing.T) {
	testsuite.RequireRoot(t)
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "cannot create a mount namespace: %v", err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "target.cnf"), []byte("[mysqld]\nread_only\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", `mount -t tmpfs none $0; cd $0; cp /bin/sh mysqld
		printf '[mysqld]\nskip_slave_start\n' >target.cnf; ln -s $0/target.cnf my.cnf
		exec $0/mysqld -c 'echo started; read line' --defaults-file=$0/my.cnf`, dir)
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { stdin.Close(); _ = cmd.Wait() }()
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatal(err)
	}

	if r := readRestartOptions(t.Context(), cmd.Process.Pid, "8.0.33", nil, "read-only"); !r.Known || r.ReadOnly || !r.SkipReplicaStart {
		t.Errorf("got %+v, want the options of the container's file", r)
	}
	if _, err := (CommandLine{pid: cmd.Process.Pid}).PrintDefaults(t.Context()); err == nil || !strings.Contains(err.Error(), "installed on this host") {
		t.Errorf("running the container's binary returned %v, want a refusal", err)
	}
	found := inspectIsolationOfProcess(cmd.Process.Pid, map[string]string{"datadir": t.TempDir(), "log_bin_basename": dir + "/binlog"})
	if found.Network != "" || !strings.Contains(found.Data, " at "+dir+", as") || !strings.Contains(found.Options, "my.cnf") {
		t.Errorf("got %+v, want only the binary log directory and the option file", found)
	}
}
