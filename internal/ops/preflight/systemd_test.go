package preflight

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/config"
)

func TestActiveSocketUnits_ListsSystemdSocketsOfServer(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	systemctl := "#!/bin/sh\nfor unit in \"$@\"; do case $unit in is-active) ;; mysql.socket | mariadb@billing.socket) echo active ;; *) echo inactive ;; esac; done\nexit 3\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := ActiveSocketUnits(t.Context(), config.Server{}); !slices.Equal(got, []string{"mysql.socket"}) {
		t.Errorf("got %q", got)
	}
	instance := config.Server{Start: []string{"systemctl", "start", "mariadb@billing"}}
	if got := ActiveSocketUnits(t.Context(), instance); !slices.Equal(got, []string{"mariadb@billing.socket"}) {
		t.Errorf("got %q for an instance, want only its own socket", got)
	}
}
