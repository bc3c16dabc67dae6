package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestReleaseScript_ReportsAllProblemsAndKeepsEarlierRelease(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	checkout := t.TempDir()
	commandOutput(t, "sh", "-ec", `mkdir "$0/scripts" "$0/earlier"; cp ../scripts/release.sh "$0/scripts"; cd "$0"
		commit() { git -c user.name=x -c user.email=x@example.org commit -q --allow-empty -m next; }
		git init -q; git add .; commit; git tag v1.0.0; commit
		echo >>scripts/release.sh`, checkout)
	for version, problem := range map[string]string{
		"":           "VERSION is not set",
		"1.2":        `"1.2" is not a release version`,
		"1.2.0-../x": "is not a release version",
		"1.0.0":      "the tag v1.0.0 names another commit",
	} {
		release := exec.Command("bash", filepath.Join(checkout, "scripts/release.sh"), "earlier")
		release.Env = append(os.Environ(), "VERSION="+version, "ARCHES=amd64 x86", "CYCLONEDX=false")
		out, err := release.CombinedOutput()
		for _, want := range []string{problem, "unknown architecture x86", "uncommitted changes"} {
			if err == nil || !strings.Contains(string(out), want) {
				t.Errorf("VERSION=%s: want a failure with %q, got %v: %s", version, want, err, out)
			}
		}
	}
	if _, err := os.Stat(filepath.Join(checkout, "earlier")); err != nil {
		t.Error(err)
	}
}
