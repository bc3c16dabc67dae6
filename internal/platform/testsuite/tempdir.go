package testsuite

import (
	"os"
	"testing"
)

// maxTempRootLength leaves most of the 107 bytes of a Unix socket's path to the test.
const maxTempRootLength = 12

// ShortTempDir is like t.TempDir, but its path is short enough for Unix sockets. It uses /tmp if
// TMPDIR is too long.
func ShortTempDir(t testing.TB) string {
	t.Helper()
	root := os.TempDir()
	if len(root) > maxTempRootLength {
		root = "/tmp"
	}
	dir, err := os.MkdirTemp(root, "bt")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
