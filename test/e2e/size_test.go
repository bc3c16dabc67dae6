package e2e_test

import "os"

// fullSize reports whether the load tests use production sizes and default
// settings. Otherwise they are scaled down, so that they fit into CI.
func fullSize() bool { return os.Getenv("BATON_E2E_FULL_SIZE") != "" }
