package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMaintainerScripts runs the package scripts as dpkg and rpm do, with fake systemctl and baton
// commands that only record their arguments.
func TestMaintainerScripts(t *testing.T) {
	const restart, stop = "baton restart\n", "systemctl stop baton.service\nbaton clean\nsystemctl disable baton.service\n"
	for _, tt := range []struct {
		name, script, args string
		inactive           bool
		fails              string // pairs of a baton command and its exit code
		did                string // expected commands, excluding queries
		said               string
		refused            bool
	}{
		{name: "deb: installed", script: "installed.sh", args: "configure", inactive: true},
		{name: "deb: installed while the agent is running", script: "installed.sh", args: "configure", did: restart},
		{name: "deb: upgraded", script: "installed.sh", args: "configure 0.1.0", did: restart},
		{name: "deb: upgraded, no agent runs", script: "installed.sh", args: "configure 0.1.0", inactive: true},
		{name: "deb: a removal was refused", script: "installed.sh", args: "abort-remove"},
		{name: "rpm: installed", script: "installed.sh", args: "1", inactive: true},
		{name: "rpm: upgraded", script: "installed.sh", args: "2", did: restart},
		{name: "the new program cannot read the configuration", script: "installed.sh", args: "configure 0.1.0",
			fails: "restart 2", did: restart, said: "RUNS ON"},
		{name: "the new agent does not come up", script: "installed.sh", args: "configure 0.1.0", fails: "restart 1",
			did: restart, said: "journalctl -u baton"},

		{name: "deb: before an upgrade", script: "removing.sh", args: "upgrade 0.2.0"},
		{name: "rpm: before an upgrade", script: "removing.sh", args: "1"},
		{name: "deb: removed", script: "removing.sh", args: "remove", did: stop},
		{name: "rpm: removed", script: "removing.sh", args: "0", did: stop},
		{name: "removed, the agent was dead", script: "removing.sh", args: "remove", inactive: true,
			did: "baton clean\nsystemctl disable baton.service\n"},
		{name: "a primary that no replica can replace", script: "removing.sh", args: "remove", fails: "switchover 3",
			said: "no other server can take the role", refused: true},
		{name: "a replica while a switchover is impossible", script: "removing.sh", args: "remove",
			fails: "switchover 3 check 1", did: stop},
		{name: "baton clean cannot remove everything", script: "removing.sh", args: "remove", fails: "clean 1",
			did: "systemctl stop baton.service\nbaton clean\n", said: "baton clean --open", refused: true},

		{name: "deb: after the removal", script: "removed.sh", args: "remove"},
		{name: "rpm: after the removal", script: "removed.sh", args: "0"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			writeFakeCommand(t, dir, "systemctl", `case $1 in
is-active) [ -z "$INACTIVE" ]; exit ;;
daemon-reload) exit ;;
esac
echo "systemctl $*" >>"$0.did"`)
			writeFakeCommand(t, dir, "baton", `case "$*" in
"check primary" | "switchover --dry-run") ;;
*) echo "baton $*" >>"${0%/*}/systemctl.did" ;;
esac
set -- "$1" $FAILS
while [ $# -gt 2 ]; do
	[ "$1" != "$2" ] || exit "$3"
	first=$1; shift 3; set -- "$first" "$@"
done`)

			cmd := exec.Command("sh", append([]string{filepath.Join("scripts", tt.script)}, strings.Fields(tt.args)...)...)
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "FAILS="+tt.fails)
			if tt.inactive {
				cmd.Env = append(cmd.Env, "INACTIVE=yes")
			}
			out, err := cmd.CombinedOutput()
			if (err != nil) != tt.refused {
				t.Errorf("the script exited with %v: %s", err, out)
			}
			did, _ := os.ReadFile(filepath.Join(dir, "systemctl.did")) // a missing file means that no command ran
			if string(did) != tt.did {
				t.Errorf("commands:\n%swant:\n%s", did, tt.did)
			}
			if !strings.Contains(string(out), tt.said) {
				t.Errorf("output is %q, want it to contain %q", out, tt.said)
			}
		})
	}
}

func writeFakeCommand(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}
