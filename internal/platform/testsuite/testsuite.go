// Package testsuite keeps tests that need third-party programs out of `make test`. Only tests and
// test helpers use it.
package testsuite

import (
	"os"
	"testing"
)

// BasicVar is the environment variable that is set while the tests of `make test` run.
const BasicVar = "BATON_BASIC_SUITE"

// RequireSystemSuite fails the test if it runs as part of `make test`, even if the program is
// installed. A test must call it before it searches for a program that only `make test-system`
// installs. Otherwise `make test` would skip the test on a fresh machine, and `make test-system`
// would not run it either.
func RequireSystemSuite(t testing.TB, program string) {
	t.Helper()
	if os.Getenv(BasicVar) != "" {
		t.Fatalf("this test needs %s, which make test does not install: assign it to make test-system in test/runner/plan.go",
			program)
	}
}
