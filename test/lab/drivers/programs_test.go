package drivers

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// TestProgramsAreWellFormed has each language look at its program, where it is installed.
func TestProgramsAreWellFormed(t *testing.T) {
	for language, check := range map[string][]string{
		"python": {"python3", "-c", "import ast, sys; ast.parse(open(sys.argv[1]).read())", "python/drivers.py"},
		"php":    {"php", "-l", "php/drivers.php"},
		"node":   {"node", "--check", "node/drivers.js"},
		"ruby":   {"ruby", "-c", "ruby/drivers.rb"},
		// Without its modules, which may be missing.
		"java": {"javac", "-proc:none", "-Xdiags:compact", "-cp", filepath.Join(installed, "java", "lib", "*"), "-d", "", "java/Drivers.java"},
		"perl": {"perl", "-c", "perl/drivers.pl"},
	} {
		t.Run(language, func(t *testing.T) {
			if _, err := exec.LookPath(check[0]); err != nil {
				t.Skipf("%s is not installed", check[0])
			}
			needs := map[string]string{"java": filepath.Join(installed, "java", "lib"), "perl": "/usr/share/doc/libdbd-mysql-perl"}
			if need := needs[language]; need != "" {
				if found, _ := filepath.Glob(need); len(found) == 0 {
					t.Skipf("what it is written for is not installed: %s", need)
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

// installed is where scripts/install-drivers.sh puts what the programs need.
var installed = filepath.Join("..", "..", "..", ".cache", "drivers")

func TestEveryDriverHasItsProgram(t *testing.T) {
	seen := map[string]bool{}
	for _, d := range Drivers() {
		dir := d.Language
		if dir == "golang" {
			dir = "../../client/driver" // it imports the module client
		}
		if found, _ := filepath.Glob(filepath.Join(dir, "*")); len(found) == 0 {
			t.Errorf("%s: there is no program in %s", d.Name, dir)
		}
		if seen[d.Name] {
			t.Errorf("%s is there twice", d.Name)
		}
		seen[d.Name] = true
	}
}
