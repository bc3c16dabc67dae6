//go:build lab

package e2e_test

import (
	"os"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// isFullSizeRun reports whether the load tests use production sizes and default settings. Otherwise
// they are scaled down to fit into CI.
func isFullSizeRun() bool { return os.Getenv("BATON_E2E_FULL_SIZE") != "" }

// isExtendedRun reports whether the test must also run its rare cases. test/runner/tiers.go decides
// when it does.
func isExtendedRun() bool { return testsuite.RunsAllCases() }
