package testsuite

import (
	"os"
	"strconv"
	"testing"
)

// Environment variables that test/runner and scripts/test.sh set.
const (
	// RotationEnv holds the rotation number, which the runner derives from the commit.
	RotationEnv = "BATON_ROTATION"
	// AllCasesEnv is set if a test must also run its rare cases.
	AllCasesEnv = "BATON_ALL_CASES"
	// CacheEnv names a directory that all test processes of one run share.
	CacheEnv = "BATON_TEST_CACHE"
)

// Shares is the number of shares into which the rotating tests and cases are divided.
const Shares = 16

// RunsAllCases reports whether the test must also run its rare cases.
func RunsAllCases() bool { return os.Getenv(AllCasesEnv) != "" }

// IsInShare reports whether this run includes the case with the given index. Without a rotation
// number, a run includes all cases.
func IsInShare(t testing.TB, index int) bool {
	t.Helper()
	text := os.Getenv(RotationEnv)
	if text == "" || RunsAllCases() {
		return true
	}
	rotation, err := strconv.Atoi(text)
	if err != nil || rotation < 0 {
		t.Fatalf("%s=%q is not a rotation number", RotationEnv, text)
	}
	return index%Shares == rotation%Shares
}
