package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func listFilePaths(t *testing.T, dir string) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(file string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(files)
	return files
}

func beginEmptyCopy(t *testing.T, p Dir) DirInfo {
	t.Helper()
	info, err := p.Inspect()
	if err == nil {
		err = p.BeginCopy(info, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func TestCopyHostFilesToStaging_CopiesHostFilesButNoData(t *testing.T) {
	kept := []string{".my.cnf", ".ssh/authorized_keys", "component_keyring_file", "keyfile.enc", "keyring", "mysqld-auto.cnf", "mysqld.my",
		"scripts/backup.sh", "server-key.pem", "ssl/ca.crt", "vault.token"}
	data := []string{"auto.cnf", "backup-my.cnf", "binlog.000001", "binlog.index", "ib_logfile0", "keyring-bin.000002", "master.info",
		"shop/keyring.ibd", "shop/keys.frm", "keyring.d/orders.MYD", "scripts/table.ibd", "error.log"}
	p := newOldDataDir(t)
	for _, file := range slices.Concat(kept, data) {
		writeTestFile(t, filepath.Join(string(p), file), file)
	}
	beginEmptyCopy(t, p)
	if err := p.CopyHostFilesToStaging(HostFilePatterns{"*.token", "scripts/*", "binlog.*"}); err != nil {
		t.Fatal(err)
	}
	if got := listFilePaths(t, p.StagedCopyPath()); !slices.Equal(got, kept) {
		t.Errorf("got %q, want %q", got, kept)
	}
}

func TestFinalizeCopy_KeepsModesAndLinks(t *testing.T) {
	modes := map[string]fs.FileMode{".": fs.ModeDir | fs.ModeSetgid | 0o751, "ssl": fs.ModeDir | 0o710, "ssl/key.pem": 0o440}
	p := newOldDataDir(t)
	writeTestFile(t, filepath.Join(string(p), "ssl/key.pem"), "key")
	for file, mode := range modes {
		if err := os.Chmod(filepath.Join(string(p), file), mode); err != nil {
			t.Fatal(err)
		}
	}
	const linkTarget = "/etc/pki/missing.pem"
	if err := os.Symlink(linkTarget, filepath.Join(string(p), "ca.pem")); err != nil {
		t.Fatal(err)
	}
	info := beginEmptyCopy(t, p)
	if err := p.CopyHostFilesToStaging(nil); err != nil {
		t.Fatal(err)
	}
	if err := p.FinalizeCopy(info, nil, "r1"); err != nil {
		t.Fatal(err)
	}
	for file, want := range modes {
		if got, err := os.Stat(filepath.Join(p.StagedCopyPath(), file)); err != nil {
			t.Error(err)
		} else if got.Mode() != want {
			t.Errorf("%s has the mode %v, want %v", file, got.Mode(), want)
		}
	}
	if got, err := os.Readlink(filepath.Join(p.StagedCopyPath(), "ca.pem")); got != linkTarget {
		t.Errorf("the symbolic link points to %q: %v", got, err)
	}
}

// A keyring with an absolute path changes in the data directory, and one with a relative path
// changes in the helper's directory. The copy needs the changed one.
func TestCloneHelper_ChangedKeyringReplacesOlderKeyringInCopy(t *testing.T) {
	p := newOldDataDir(t)
	changedIn := map[string]string{"keyring-absolute": string(p), "keyring-relative": p.cloneServerDataDir()}
	for file := range changedIn {
		writeTestFile(t, filepath.Join(string(p), file), "old")
		if err := os.Chtimes(filepath.Join(string(p), file), time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	beginEmptyCopy(t, p)
	writeTestFile(t, filepath.Join(p.cloneServerDataDir(), "ibdata1"), "helper")
	if err := HostFilePatterns(nil).copyAll(string(p), p.cloneServerDataDir(), overwriteAlways); err != nil {
		t.Fatal(err)
	}
	for file, dir := range changedIn {
		writeTestFile(t, filepath.Join(dir, file), "changed")
	}
	if err := p.CopyHostFilesToStaging(nil); err != nil {
		t.Fatal(err)
	}
	if err := (&CloneHelper{dir: p}).CopyChangedHostFiles(); err != nil {
		t.Fatal(err)
	}
	for file := range changedIn {
		if got, err := os.ReadFile(filepath.Join(p.StagedCopyPath(), file)); string(got) != "changed" {
			t.Errorf("%s contains %q: %v", file, got, err)
		}
	}
}
