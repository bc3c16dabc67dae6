package drivers

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/ops/advise"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestPrograms_HaveValidSyntax runs the syntax check of each installed language on its driver
// program.
func TestPrograms_HaveValidSyntax(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	for language, check := range map[string][]string{
		"python": {"python3", "-c", "import ast, sys; ast.parse(open(sys.argv[1]).read())", "python/drivers.py"},
		"php":    {"php", "-l", "php/drivers.php"},
		"node":   {"node", "--check", "node/drivers.js"},
		"ruby":   {"ruby", "-c", "ruby/drivers.rb"},
		// The Java and Perl checks need their libraries, and are skipped if those are missing.
		"java": {"javac", "-proc:none", "-Xdiags:compact", "-cp", filepath.Join(driverInstallDir, "java", "lib", "*"), "-d", "", "java/Drivers.java"},
		"perl": {"perl", "-c", "perl/drivers.pl"},
	} {
		t.Run(language, func(t *testing.T) {
			if _, err := exec.LookPath(check[0]); err != nil {
				t.Skipf("%s is not installed", check[0])
			}
			needs := map[string]string{"java": filepath.Join(driverInstallDir, "java", "lib", "spring-boot-*"), "perl": "/usr/share/doc/libdbd-mysql-perl"}
			if need := needs[language]; need != "" {
				if found, _ := filepath.Glob(need); len(found) == 0 {
					t.Skipf("required library is not installed: %s", need)
				}
			}
			for i, a := range check {
				if a == "" {
					check[i] = t.TempDir()
				}
			}
			if out, err := exec.Command(check[0], check[1:]...).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
}

// driverInstallDir is where scripts/install-drivers.sh installs the dependencies of the programs.
var driverInstallDir = filepath.Join("..", "..", "..", ".cache", "drivers")

func TestDatabaseDrivers_EachHasATestProgram(t *testing.T) {
	seen := map[string]bool{}
	for _, d := range AllDrivers() {
		dir := d.Language
		if dir == "golang" {
			dir = "../../client/driver" // the Go program is there because it imports the client module
		}
		if found, _ := filepath.Glob(filepath.Join(dir, "*")); len(found) == 0 {
			t.Errorf("%s: there is no program in %s", d.Name, dir)
		}
		if seen[d.Name] {
			t.Errorf("duplicate driver name %s", d.Name)
		}
		seen[d.Name] = true
	}
}

// TestAdvice_BenchmarkRunsEveryRecommendedClientFile fails for a kind of client or a printed file
// that make bench-clients would not run.
func TestAdvice_BenchmarkRunsEveryRecommendedClientFile(t *testing.T) {
	byName := advise.ClusterInfo{PrimaryAddresses: []advise.ConnectAddress{{Host: "db.example.org", Port: 3306, Name: true, TTL: time.Second}}}
	for _, k := range advise.ClientKinds() {
		i := slices.IndexFunc(AllDrivers(), func(d Driver) bool { return d.AdviceKind == k.Name })
		if i < 0 {
			t.Errorf("no driver runs the advice for %s", k.Name)
			continue
		}
		var source []byte
		files, _ := filepath.Glob(filepath.Join(AllDrivers()[i].Language, "[dD]rivers.*"))
		for _, file := range files {
			var err error
			if source, err = os.ReadFile(file); err != nil {
				t.Fatal(err)
			}
		}
		a, err := advise.RecommendClientSettings(k.Name, byName)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range a.Files {
			isInstalled := slices.Contains([]string{advise.SysctlFile, advise.JVMSecurityFile, advise.JVMOptionsFile, goAdviceFile}, f.Name)
			if !isInstalled && !strings.Contains(string(source), f.Name) {
				t.Errorf("%s: no program loads %s", k.Name, f.Name)
			}
		}
	}
}
