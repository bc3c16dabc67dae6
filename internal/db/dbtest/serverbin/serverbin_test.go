package serverbin

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writeFakeServer creates a script that prints the given version text.
func writeFakeServer(t *testing.T, dir, name, version string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\necho '"+version+"'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFind_IdentifiesFlavorByVersionOutput(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir+":/bin:/usr/bin")
	t.Setenv(MySQLEnvVar, "")
	t.Setenv(MariaDBEnvVar, "")

	writeFakeServer(t, dir, "mysqld", "mysqld  Ver 10.11.6-MariaDB for Linux")
	if _, _, err := Find("mysql"); err == nil || !strings.Contains(err.Error(), "MariaDB") ||
		!strings.Contains(err.Error(), "scripts/setup.sh mysql") {
		t.Errorf("MariaDB installed as mysqld: got %v, want a wrong flavor error", err)
	}
	writeFakeServer(t, dir, "mariadbd", "mariadbd  Ver 10.11.6-MariaDB for Linux")
	if got, version, err := Find("mariadb"); got != "mariadbd" || !strings.Contains(version, "10.11.6") || err != nil {
		t.Errorf("MariaDB installed as mariadbd: got %q, %q, %v", got, version, err)
	}

	below := filepath.Join(dir, "below", "there")
	bin := filepath.Join(dir, ".cache/mysql/bin")
	mariadbBin := filepath.Join(dir, ".cache/mariadb-default/bin")
	for _, d := range []string{below, bin, mariadbBin} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	unpacked := writeFakeServer(t, bin, "mysqld", "mysqld  Ver 9.7.4 for Linux")
	t.Chdir(below)
	if got, _, err := Find("mysql"); got != unpacked || err != nil {
		t.Errorf("MySQL unpacked in a parent directory: got %q, %v; want %s", got, err, unpacked)
	}
	unpacked = writeFakeServer(t, mariadbBin, "mariadbd", "mariadbd  Ver 10.11.9-MariaDB for Linux")
	if got, _, err := Find("mariadb"); got != unpacked || err != nil {
		t.Errorf("MariaDB unpacked in a parent directory: got %q, %v; want %s", got, err, unpacked)
	}

	given := writeFakeServer(t, dir, "mine", "mysqld  Ver 8.4.0 for Linux")
	t.Setenv(MySQLEnvVar, given)
	if got, version, err := Find("mysql"); got != given || !strings.Contains(version, "8.4.0") || err != nil {
		t.Errorf("MySQL selected by the environment: got %q, %q, %v", got, version, err)
	}
	t.Setenv(MySQLEnvVar, filepath.Join(dir, "gone"))
	if _, _, err := Find("mysql"); err == nil || !strings.Contains(err.Error(), MySQLEnvVar) {
		t.Errorf("missing binary selected by the environment: got %v", err)
	}

	newer := writeFakeServer(t, below, "mariadbd", "mariadbd  Ver 11.8.9-MariaDB for Linux")
	t.Setenv(MariaDBEnvVar, newer)
	if got, version, err := Find("mariadb"); got != newer || !strings.Contains(version, "11.8.9") || err != nil {
		t.Errorf("MariaDB selected by the environment: got %q, %q, %v", got, version, err)
	}
	t.Setenv(MariaDBEnvVar, given)
	if _, _, err := Find("mariadb"); err == nil || !strings.Contains(err.Error(), "8.4.0") ||
		!strings.Contains(err.Error(), MariaDBEnvVar) {
		t.Errorf("MySQL binary selected as MariaDB: got %v, want a wrong flavor error", err)
	}
}

func TestToolPath_PrefersServerDirectory(t *testing.T) {
	dir := t.TempDir()
	server := filepath.Join(dir, "mariadbd")
	client := writeFakeServer(t, dir, "mariadb", "")
	for _, tt := range []struct{ server, name, want string }{
		{server, "mariadb", client},
		{server, "mariadb-dump", "mariadb-dump"},
		{"mariadbd", "mariadb", "mariadb"},
	} {
		if got := ToolPath(tt.server, tt.name); got != tt.want {
			t.Errorf("ToolPath for server %s: got %q, want %q", tt.server, got, tt.want)
		}
	}
}
