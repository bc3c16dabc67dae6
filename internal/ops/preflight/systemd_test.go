package preflight

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestActiveSocketUnits(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	systemctl := "#!/bin/sh\nfor unit in \"$@\"; do case $unit in is-active) ;; mysql.socket) echo active ;; *) echo inactive ;; esac; done\nexit 3\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := ActiveSocketUnits(t.Context()); !slices.Equal(got, []string{"mysql.socket"}) {
		t.Errorf("got %q", got)
	}
}
