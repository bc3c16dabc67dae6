package endpointtest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// FindProgram returns the path of a program that a test needs. It searches PATH, the sbin
// directories and dirs. If the program is missing, the test is skipped with a prominent message, or
// fails if BATON_REQUIRE lists the program. It makes the test an integration test.
func FindProgram(t testing.TB, name string, dirs ...string) string {
	t.Helper()
	testsuite.RequireIntegration(t, "a third-party program")
	for _, dir := range slices.Concat(filepath.SplitList(os.Getenv("PATH")), []string{"/usr/sbin", "/sbin"}, dirs) {
		path := filepath.Join(dir, name)
		if s, err := os.Stat(path); err == nil && s.Mode().IsRegular() && s.Mode()&0o111 != 0 {
			return path
		}
	}
	testsuite.SkipMissing(t, name, "%s is not installed (scripts/setup.sh test-system installs it)", name)
	return ""
}
