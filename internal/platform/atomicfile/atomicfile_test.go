package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestWrite_ReplacesFileAtomically checks the content and mode of the file, and that no temporary
// file remains, even after a failed write.
func TestWrite_ReplacesFileAtomically(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state.json")
	for _, text := range []string{"a longer one", "new"} {
		if err := Write(path, []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(path); err != nil || string(b) != text {
			t.Errorf("%q, %v; want %q", b, err, text)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("got mode %v, error %v; want 0640", info.Mode(), err)
	}

	var got []int
	if err := ReadJSON(path, &got); err == nil {
		t.Error("ReadJSON accepted invalid JSON")
	}
	if err := errors.Join(WriteJSON(path, []int{1, 2}), ReadJSON(path, &got)); err != nil || !slices.Equal(got, []int{1, 2}) {
		t.Errorf("%v, %v", got, err)
	}

	taken := filepath.Join(dir, "taken")
	if err := os.MkdirAll(filepath.Join(taken, "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(taken, nil, 0o600); err == nil {
		t.Error("a directory was replaced")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("unexpected directory entries %v, error %v", left, err)
	}
}

func TestWriteFunc_FailureKeepsOldContent(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "pages")
	if err := Write(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	failure := errors.New("the source is unreadable")
	err := WriteFunc(path, 0o600, nil, func(w io.Writer) error {
		_, err := io.WriteString(w, "partial")
		return errors.Join(err, failure)
	})
	if !errors.Is(err, failure) {
		t.Errorf("got error %v, want %v", err, failure)
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "old" {
		t.Errorf("got content %q, error %v; want the old content", b, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("unexpected directory entries %v, error %v", left, err)
	}
}

func TestWriteFunc_SetsOwner(t *testing.T) {
	testsuite.RequireRoot(t)
	path := filepath.Join(t.TempDir(), "pages")
	for given, want := range map[Owner]Owner{
		{12, 34}: {12, 34},
		{-1, 34}: {0, 34},
		{12, -1}: {12, os.Getegid()},
	} {
		if err := WriteFunc(path, 0o640, &given, func(io.Writer) error { return nil }); err != nil {
			t.Fatal(err)
		}
		var info syscall.Stat_t
		if err := syscall.Stat(path, &info); err != nil {
			t.Fatal(err)
		}
		if got := (Owner{int(info.Uid), int(info.Gid)}); got != want {
			t.Errorf("owner %v: got %v, want %v", given, got, want)
		}
	}
}
