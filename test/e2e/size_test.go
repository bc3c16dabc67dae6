package e2e_test

import "os"

// isFullSizeRun reports whether the load tests use production sizes and default settings. Otherwise
// they are scaled down to fit into CI.
func isFullSizeRun() bool { return os.Getenv("BATON_E2E_FULL_SIZE") != "" }
