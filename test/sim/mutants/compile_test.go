package mutants

import (
	"path"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestMutants_Compile checks that every mutant still matches the source and compiles, so that
// mutants are updated when the code changes.
func TestMutants_Compile(t *testing.T) {
	testsuite.RequireIntegration(t, "another Go build")
	var packages []string
	names := map[string]bool{}
	for _, m := range All() {
		if names[m.Name] {
			t.Errorf("two mutants have the name %q", m.Name)
		}
		names[m.Name] = true
		packages = append(packages, path.Join("../../../internal/core", path.Dir(m.File)))
	}
	buildWithMutants(t, packages...)
}
