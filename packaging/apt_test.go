//go:build integration

package packaging_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// databaseHosts lists the installed packages of hosts, each as a name and further control fields.
// Their versions are older than any in the package lists.
var databaseHosts = map[string][]string{
	"Percona 5.7": {"percona-server-server-5.7"},
	"Ubuntu 5.7":  {"mysql-server-5.7\nDepends: mysql-server-core-5.7", "mysql-server-core-5.7"},
	"Ubuntu 8.0":  {"mysql-server-8.0\nDepends: mysql-server-core-8.0", "mysql-server-core-8.0"},
	"Oracle":      {"mysql-community-server\nDepends: mysql-community-client", "mysql-community-client\nProvides: virtual-mysql-client-core"},
	"only client": {"mysql-client-8.0", "mysql-client-core-8.0"},
	"old MariaDB": {"mariadb-server", "mariadb-server-core", "mariadb-client-core"},
}

var databaseChange = regexp.MustCompile(`(?m)^(Remv |Inst (lib)?(mysql|mariadb|percona)).*`)

func TestApt_KeepsInstalledDatabases(t *testing.T) {
	apt := newAptSimulation(t)
	commands := documentedAptCommands(t)
	for name, installed := range databaseHosts {
		t.Run(name, func(t *testing.T) {
			apt.setInstalled(t, installed...)
			if out, err := apt.run("apt-get install -y ./*.deb"); err != nil || !strings.Contains(out, "Inst baton-lab ") || databaseChange.MatchString(out) {
				t.Errorf("Baton's packages fail or change the database: %v\n%s", err, out)
			}
			for _, command := range commands {
				out, err := apt.run(command)
				if databaseChange.MatchString(out) || err != nil && strings.Contains(command, ".deb") {
					t.Errorf("%s fails or changes the database: %v\n%s", command, err, out)
				}
			}
			// This also shows that the simulated host has something to lose.
			first, _, _ := strings.Cut(installed[0], "\n")
			if out, err := apt.run("apt-install.sh --dry-run mariadb-backup"); err == nil || !regexp.MustCompile("(remove|upgrade) "+first).MatchString(out) {
				t.Errorf("apt-install.sh did not refuse to change %s: %v\n%s", first, err, out)
			}
		})
	}

	t.Run("apt-install.sh", func(t *testing.T) {
		apt.setInstalled(t, "mysql-server-8.0")
		if out, err := apt.run("apt-install.sh --dry-run nftables"); err != nil {
			t.Errorf("a harmless package was refused: %v\n%s", err, out)
		}
		if out, err := apt.run("apt-install.sh --dry-run libmariadb3"); err == nil || !strings.Contains(out, "my.cnf") {
			t.Errorf("a package that replaces my.cnf was not refused: %v\n%s", err, out)
		}
	})

	t.Run("the manual installs mariadb-backup", func(t *testing.T) {
		current := regexp.MustCompile(`(?m)^Version: .*`).FindString(commandOutput(t, "sed", "-n", "/^Package: mariadb-backup$/,/^$/p", apt.dir+"/Packages"))
		for _, installed := range []string{"hello", "mariadb-server\n" + current} {
			apt.setInstalled(t, installed)
			if out, _ := apt.run(strings.Join(commands, "\n")); !strings.Contains(out, "Inst mariadb-backup ") {
				t.Errorf("no command installs it on a host with %s:\n%s", installed, out)
			}
		}
	})
}

// documentedAptCommands returns the installation commands of the manual and the cloud-init example.
// It also checks that all their apt commands disable needrestart.
func documentedAptCommands(t *testing.T) (commands []string) {
	t.Helper()
	text := commandOutput(t, "grep", "-rh", "-B1", "apt", "../docs", "--include=*.md", "--include=*.yaml")
	text = strings.ReplaceAll(text, "/var/cache/baton.deb", "./baton_*_amd64.deb")
	for _, m := range regexp.MustCompile(`(?m)^ *((?:.*\|\|\n *)?(\w+=1 )?apt(?:-get)? (install|remove|purge) [^#\n]*)`).FindAllStringSubmatch(text, -1) {
		if m[2] != "NEEDRESTART_SUSPEND=1 " {
			t.Errorf("needrestart may restart a database after: %s", m[1])
		}
		if m[3] == "install" && !slices.Contains(commands, m[1]) {
			commands = append(commands, m[1])
		}
	}
	return commands
}

// aptSimulation is a directory with a dpkg database, Baton's packages, and an apt-get that only
// simulates. For speed, it uses only the relevant part of this machine's package lists.
type aptSimulation struct{ dir, scripts string }

func newAptSimulation(t *testing.T) aptSimulation {
	t.Helper()
	scripts, err := filepath.Abs("../scripts")
	if err != nil {
		t.Fatal(err)
	}
	a := aptSimulation{t.TempDir(), scripts}
	if out, err := a.run(`cache='apt-cache -o Dir::State::status=/dev/null -o Dir::Cache::pkgcache='$PWD/cache.bin
		$cache depends --recurse --important default-mysql-server mariadb-backup nftables nginx >names &&
		$cache dumpavail | awk 'NR == FNR { wanted[$0]; next } $2 in wanted' names RS= ORS='\n\n' - >Packages`); err != nil {
		t.Skipf("NOT TESTED: needs apt and its package lists (apt-get update): %v: %s", err, out)
	}
	writeFakeCommand(t, a.dir, "apt-get", `exec /usr/bin/apt-get --simulate -o APT::Install-Recommends=true -o Dir::State::status="$PWD/status" \
		-o Dir::Cache="$PWD" -o Dir::Cache::pkgcache= -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts=- --with-source "$PWD/Packages" "$@"`)
	writeFakeCommand(t, a.dir, "apt", `exec apt-get "$@"`)
	a.buildEmptyPackage(t, "baton", "nfpm.yaml")
	a.buildEmptyPackage(t, "baton-lab", "nfpm-lab.yaml")
	return a
}

// buildEmptyPackage builds a deb with the relations of an nfpm file, but without its contents.
func (a aptSimulation) buildEmptyPackage(t *testing.T, name, file string) {
	t.Helper()
	var spec struct {
		Overrides map[string]map[string][]any
		Common    map[string]any `yaml:",inline"`
	}
	if err := yaml.Unmarshal([]byte(commandOutput(t, "sed", "s/${VERSION}/1/", file)), &spec); err != nil {
		t.Fatal(err)
	}
	control := controlFields(name)
	for _, field := range []string{"depends", "recommends", "suggests", "conflicts", "replaces"} {
		common, _ := spec.Common[field].([]any)
		var relations []string
		for _, relation := range append(common, spec.Overrides["deb"][field]...) {
			relations = append(relations, fmt.Sprint(relation))
		}
		if len(relations) > 0 {
			control += field + ": " + strings.Join(relations, ", ") + "\n"
		}
	}
	root := filepath.Join(a.dir, name)
	commandOutput(t, "install", "-d", root+"/DEBIAN")
	if err := os.WriteFile(root+"/DEBIAN/control", []byte(control), 0o644); err != nil {
		t.Fatal(err)
	}
	commandOutput(t, "dpkg-deb", "--build", root, root+"_1_amd64.deb")
}

func controlFields(nameAndFields string) string {
	if !strings.Contains(nameAndFields, "Version:") {
		nameAndFields += "\nVersion: 1"
	}
	return "Package: " + nameAndFields + "\nArchitecture: " + runtime.GOARCH + "\nMaintainer: test\nDescription: test\n"
}

func (a aptSimulation) setInstalled(t *testing.T, packages ...string) {
	t.Helper()
	status := ""
	for _, p := range packages {
		status += controlFields(p) + "Status: install ok installed\n\n"
	}
	if err := os.WriteFile(filepath.Join(a.dir, "status"), []byte(status), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (a aptSimulation) run(script string) (string, error) {
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = a.dir
	cmd.Env = append(cmd.Environ(), "LC_ALL=C", "DPKG_ADMINDIR="+a.dir, "PATH="+a.dir+":"+a.scripts+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}
