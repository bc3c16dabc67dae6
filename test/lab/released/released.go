// Package released builds the first released version of Baton for upgrade tests. It takes the
// source from the Git history and does not modify the checkout.
package released

import (
	"os/exec"
	"testing"
)

// firstReleaseCommit is the first released version. It predates the OS packages.
const firstReleaseCommit = "cf39f9a"

// Build returns a directory with the source of the first release and its baton binary. It removes
// the ProtectClock line from the systemd unit, as all users had to, because the agent did not start
// with it.
func Build(t *testing.T) string {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", firstReleaseCommit).Run() != nil {
		t.Skipf("THE UPGRADE WAS NOT TESTED: this checkout has no commit %s", firstReleaseCommit)
	}

	dir := t.TempDir()
	sh := exec.Command("sh", "-ec", `git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$2"; cd "$2"
		CGO_ENABLED=0 go build -trimpath -o baton ./cmd/baton
		sed -i /ProtectClock/d packaging/systemd/baton.service`, "build", firstReleaseCommit, dir)
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", firstReleaseCommit, err, out)
	}
	return dir
}
