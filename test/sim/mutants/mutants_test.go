package mutants

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// maxSeeds is the number of seeds within which the simulator must detect a mutant.
const maxSeeds = 300

// storySeeds is the number of seeds that a story runs with. Each seed gives different delays.
const storySeeds = 20

// quickMutants are the mutants that every test run checks. The simulator detects them within a few
// seeds.
var quickMutants = []string{
	"lease renewal is measured from the store's response",
	"election needs only one promise",
}

// TestSimulator_DetectsEveryMutant builds the simulator with each mutant and expects an invariant
// violation.
func TestSimulator_DetectsEveryMutant(t *testing.T) {
	core, err := filepath.Abs("../../../internal/core")
	if err != nil {
		t.Fatal(err)
	}
	all := os.Getenv("BATON_MUTANTS") != ""
	if !all {
		t.Logf("ONLY %d OF %d MUTANTS ARE TESTED, because each takes a while to build and run; set BATON_MUTANTS=1 (make sim-mutants) to test all", len(quickMutants), len(All()))
	}
	for _, m := range All() {
		if !all && !slices.Contains(quickMutants, m.Name) {
			continue
		}
		t.Run(strings.ReplaceAll(m.Name, " ", "-"), func(t *testing.T) {
			if seed := detectMutant(t, core, m); seed != "" {
				t.Log(seed)
			} else {
				t.Errorf("the mutant was not detected within %d seeds", maxSeeds)
			}
		})
	}
}

// TestMutants_ApplyToCurrentSource checks that every mutant still matches the source, so that
// mutants are updated when the code changes.
func TestMutants_ApplyToCurrentSource(t *testing.T) {
	names := map[string]bool{}
	for _, m := range All() {
		source, err := os.ReadFile(filepath.Join("../../../internal/core", m.File))
		if err != nil {
			t.Fatal(err)
		}
		if mutated, ok := m.Apply(string(source)); !ok || mutated == string(source) {
			t.Errorf("mutant %s no longer applies to %s; update the mutant", m.Name, m.File)
		}
		names[m.Name] = true
	}

	for _, q := range quickMutants {
		if !names[q] {
			t.Errorf("unknown mutant %q", q)
		}
	}
}

// detectMutant runs the simulator with the mutant and returns the reported violation, or "" if
// there is none.
func detectMutant(t *testing.T, core string, m Mutant) string {
	binary := buildWithMutant(t, filepath.Join(core, m.File), m)
	if story := m.Story(); story != "" {
		return runSimulator(t, binary, "-story", story, "-seeds", strconv.Itoa(storySeeds))
	}
	for seed := m.Seed; seed < m.Seed+maxSeeds; seed += 10 {
		if found := runSimulator(t, binary, "-from", strconv.FormatUint(seed, 10), "-seeds", "10", "-lines", "1",
			"-service="+strconv.FormatBool(m.IsForService()), "-recovery="+strconv.FormatBool(m.IsForRecovery())); found != "" {
			return found
		}
	}
	return ""
}

// runSimulator runs the simulator binary and returns the output line with the violation or panic,
// or "" if the run passed.
func runSimulator(t *testing.T, binary string, arguments ...string) string {
	out, err := exec.Command(binary, arguments...).CombinedOutput()
	if err == nil {
		return ""
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "BROKEN by") || strings.HasPrefix(line, "panic:") {
			return line
		}
	}
	t.Fatalf("the simulator failed with %v but reported no violation:\n%s", err, out)
	return ""
}

// buildWithMutant builds the simulator with the mutated file as an overlay, and returns the path of
// the binary.
func buildWithMutant(t *testing.T, file string, m Mutant) string {
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	changed, ok := m.Apply(string(source))
	if !ok {
		t.Fatalf("the mutant no longer applies to %s; update the mutant", m.File)
	}
	dir := t.TempDir()
	mutated, overlay, binary := filepath.Join(dir, "mutated.go"),
		filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sim")
	overlayJSON, err := json.Marshal(map[string]map[string]string{"Replace": {file: mutated}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(mutated, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(overlay, overlayJSON, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "build", "-overlay", overlay, "-o", binary, "github.com/baton-db/baton/test/sim/run")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the mutant: %v\n%s", err, out)
	}
	return binary
}
