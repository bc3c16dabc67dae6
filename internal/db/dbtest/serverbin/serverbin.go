// Package serverbin locates the MySQL and MariaDB server binaries on this machine for labs and
// tests.
//
// It never installs a server. MariaDB also installs programs under MySQL's names, so the package
// identifies a binary by its version output, not by its name.
package serverbin

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Environment variables that select the mysqld or mariadbd binary. If they are not set, Find
// searches for it.
const (
	MySQLEnvVar   = "BATON_MYSQLD"
	MariaDBEnvVar = "BATON_MARIADBD"
)

// Where scripts/setup.sh unpacks the servers, relative to the repository root.
const (
	unpackedMySQLPath   = ".cache/mysql/bin/mysqld"
	unpackedMariaDBPath = ".cache/mariadb-default/bin/mariadbd"
)

// Find returns the server binary of a flavor, as a path or as a name in PATH, and its version
// output.
func Find(flavor string) (program, version string, err error) {
	if given := FromEnv(flavor); given != "" {
		return CheckVersion(given, flavor)
	}
	unpacked := unpackedMariaDBPath
	if flavor == "mysql" {
		unpacked = unpackedMySQLPath
	}
	for _, at := range ancestorDirs() {
		if path := filepath.Join(at, unpacked); isFile(path) {
			return CheckVersion(path, flavor)
		}
	}
	return CheckVersion(filepath.Base(unpacked), flavor)
}

// VersionNumber returns the version in a server's version output, such as 8.0.33.
func VersionNumber(output string) string {
	_, rest, _ := strings.Cut(output, " Ver ")
	number, _, _ := strings.Cut(rest, " ")
	return number
}

// FromEnv returns the server binary that the environment selects for a flavor, or "" if none is
// selected.
func FromEnv(flavor string) string {
	if flavor == "mysql" {
		return os.Getenv(MySQLEnvVar)
	}
	return os.Getenv(MariaDBEnvVar)
}

// ToolPath returns the path of the named tool in the directory of the server binary, as in an
// unpacked distribution. If the tool is not there, it returns name for a lookup in PATH.
func ToolPath(server, name string) string {
	if beside := filepath.Join(filepath.Dir(server), name); filepath.IsAbs(beside) && isFile(beside) {
		return beside
	}
	return name
}

// ancestorDirs returns the working directory, the directory of the executable, and all their parent
// directories.
func ancestorDirs() (dirs []string) {
	var starts []string
	if wd, err := os.Getwd(); err == nil {
		starts = append(starts, wd)
	}
	if self, err := os.Executable(); err == nil {
		starts = append(starts, filepath.Dir(self))
	}
	for _, at := range starts {
		for {
			dirs = append(dirs, at)
			up := filepath.Dir(at)
			if up == at {
				break
			}
			at = up
		}
	}
	return dirs
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// CheckVersion is like Find, but takes the binary. It fails if that is no server of the flavor.
func CheckVersion(name, flavor string) (program, version string, err error) {
	if _, err := exec.LookPath(name); err != nil {
		return "", "", fmt.Errorf("no %s server found on this machine (%s): %w", flavor, installHint(flavor), err)
	}
	output, err := exec.Command(name, "--no-defaults", "--version").CombinedOutput()
	if err != nil {
		return "", "", fmt.Errorf("run %s --version: %w: %s", name, err, strings.TrimSpace(string(output)))
	}
	version = strings.TrimSpace(string(output))
	if is := strings.Contains(version, "MariaDB"); is != (flavor == "mariadb") {
		return "", "", fmt.Errorf("no %s server found on this machine (%s): %s reports version %s",
			flavor, installHint(flavor), name, version)
	}
	return name, version, nil
}

func installHint(flavor string) string {
	if flavor == "mysql" {
		return "run scripts/setup.sh mysql to unpack one, or set " + MySQLEnvVar + " to its path"
	}
	return "run make demo, which unpacks one, or set " + MariaDBEnvVar + " to its path"
}
