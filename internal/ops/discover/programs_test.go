package discover

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestFindInstalledProgram_UsesOnlyTrustedInstallation(t *testing.T) {
	basedir := t.TempDir()
	client := filepath.Join(basedir, "bin", "mysql")
	if err := errors.Join(os.Mkdir(filepath.Dir(client), 0o755), os.WriteFile(client, nil, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"bin", "sbin", "libexec"} {
		if got := (Server{Program: filepath.Join(basedir, dir, "mysqld")}).FindInstalledProgram("mariadb", "mysql"); got != client {
			t.Errorf("for a server in %s, the client is %q", dir, got)
		}
	}
	if !testsuite.IsIntegration() || os.Geteuid() != 0 {
		return // only root can change the owner
	}
	const otherUser = 54321
	if err := os.Chown(basedir, otherUser, otherUser); err != nil {
		t.Fatal(err)
	}
	if got := (Server{Program: filepath.Join(basedir, "bin", "mysqld")}).FindInstalledProgram("mysql"); got != "" {
		t.Errorf("%s is used although another user owns its directory", got)
	}
}
