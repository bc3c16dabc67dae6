package packaging_test

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestVersionScript_EmbedsVersionInBinary builds baton with the script's linker flags. The linker
// silently ignores a flag whose variable was renamed.
func TestVersionScript_EmbedsVersionInBinary(t *testing.T) {
	testsuite.RequireIntegration(t, "another Go build")
	const commitTime = "2026-12-18T10:00:00Z"
	checkout := t.TempDir()
	commit := commandOutput(t, "sh", "-ec", `mkdir "$0/scripts"; cp ../scripts/version.sh "$0/scripts"; cd "$0"
		git init -q; git add .
		GIT_COMMITTER_DATE=$1 git -c user.name=x -c user.email=x@example.org commit -q -m first
		echo >>scripts/version.sh
		git rev-parse HEAD`, checkout, commitTime)
	ldflags := commandOutput(t, "env", "VERSION=9.8.7", filepath.Join(checkout, "scripts/version.sh"), "ldflags")

	program := filepath.Join(t.TempDir(), "baton")
	commandOutput(t, "go", "build", "-buildvcs=false", "-ldflags", "-s -w "+ldflags, "-o", program, "../cmd/baton")

	type stamp struct {
		Version, Commit, Time string
		Modified              bool
	}
	var got stamp
	if err := json.Unmarshal([]byte(commandOutput(t, program, "version", "-o", "json")), &got); err != nil {
		t.Fatal(err)
	}
	if want := (stamp{Version: "9.8.7", Commit: strings.TrimSpace(commit), Time: commitTime, Modified: true}); got != want {
		t.Errorf("baton version reports %+v, want %+v", got, want)
	}
}
