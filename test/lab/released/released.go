// Package released answers, for tests of upgrades, what the first version was that people have: it
// builds that one from the history of this checkout, and changes nothing in it.
package released

import (
	"os/exec"
	"testing"
)

// commit is of the time before there were packages.
const commit = "cf39f9a"

// Build returns a directory with that version's source and its program, baton. Its unit had a line
// with which no agent started, and which everybody had to take out.
func Build(t *testing.T) string {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", commit).Run() != nil {
		t.Skipf("THE UPGRADE WAS NOT TESTED: this checkout has no commit %s", commit)
	}

	dir := t.TempDir()
	sh := exec.Command("sh", "-ec", `git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$2"; cd "$2"
		CGO_ENABLED=0 go build -trimpath -o baton ./cmd/baton
		sed -i /ProtectClock/d packaging/systemd/baton.service`, "build", commit, dir)
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return dir
}
