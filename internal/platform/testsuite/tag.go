//go:build integration || lab

package testsuite

// No file has the opposite constraint, so one run of the linters with all tags covers every file.
func init() { isIntegration = true }
