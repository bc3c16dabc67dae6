package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

const exampleTests = `package example

import (
	"os"
	"testing"
)

func TestFlavors(t *testing.T) {
	for _, name := range []string{"mariadb", "mysql", "mysql-8"} {
		t.Run(name, func(t *testing.T) { t.Log("ran", t.Name(), "basic="+os.Getenv("` + testsuite.BasicSuiteEnv + `")) })
	}
}

func TestPlain(t *testing.T)   { t.Log("ran", t.Name(), "basic="+os.Getenv("` + testsuite.BasicSuiteEnv + `")) }
func TestSkipped(t *testing.T) { t.Log("unrelated"); t.Skip("lacks a prerequisite:\nneeds root") }
`

const failingTests = `package failing

import (
	"os"
	"testing"
)

func TestPasses(t *testing.T) { t.Log("log of a passing test") }
func TestFails(t *testing.T)  { t.Error("wrong value") }
func TestExits(t *testing.T)  { println("last output"); os.Exit(3) }
`

// enterDirectory makes a temporary directory with the given files the working directory.
func enterDirectory(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(outcomeLogVar, "")
	t.Setenv(testsuite.BasicSuiteEnv, "")
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func enterExampleModule(t *testing.T) {
	t.Helper()
	enterDirectory(t, map[string]string{"go.mod": "module example.org/m\n", "example/example_test.go": exampleTests,
		"broken/broken_test.go": "package broken\n\nvar _ = undefinedName\n", "failing/failing_test.go": failingTests})
}

func runRunner(args ...string) (string, error) {
	var out strings.Builder
	err := run(args, &out)
	return out.String(), err
}

func assertMatches(t *testing.T, out string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("output does not match %q:\n%s", pattern, out)
		}
	}
}

func TestSuiteParts_TogetherRunEachTestExactlyOnce(t *testing.T) {
	enterExampleModule(t)
	systemTests["example"] = []string{"TestFlavors/mysql"}
	defer delete(systemTests, "example")

	for p, want := range map[string]string{
		"integration": "ran TestFlavors/mariadb basic=1, ran TestFlavors/mysql-8 basic=1, ran TestPlain basic=1",
		"third-party": "ran TestFlavors/mysql basic=",
	} {
		out, err := runRunner("test", "-v", "-part", p, "./example")
		if got := strings.Join(regexp.MustCompile(`ran .*`).FindAllString(out, -1), ", "); err != nil || got != want {
			t.Errorf("part %s: got %q and error %v, want %q", p, got, err, want)
		}
	}
}

func TestRun_FailsIfANameMatchesNoTest(t *testing.T) {
	enterExampleModule(t)
	out, err := runRunner("test", "-run", "TestPlain TestPla TestFlavors/mysql.* TestFlavors/percona TestSkipped/any", "./example")
	if err == nil {
		t.Error("the run passed")
	}
	assertMatches(t, out, `no test matches TestPla, TestFlavors/percona\n`)
}

func TestRun_ReportsFailuresAndSkipsOfAllPackages(t *testing.T) {
	enterExampleModule(t)
	out, err := runRunner("test", "-p", "2", "./...")
	if err == nil || err.Error() != "tests failed in broken, failing" {
		t.Errorf("got error %v, want the two failed packages", err)
	}
	assertMatches(t, out, `ok +example`, `undefinedName`, `wrong value`, `last output`,
		`lacks a prerequisite: needs root\n +example TestSkipped`, `(?s)Skipped .*\nFailed: failing TestFails\n +wrong value\n`)
	if strings.Contains(out, "log of a passing test") {
		t.Errorf("output contains the log of a passing test:\n%s", out)
	}
}

func TestMakeTargets_ContinueAfterFailureAndPrintSummary(t *testing.T) {
	// The two FIFO targets finish only if they run concurrently.
	enterDirectory(t, map[string]string{"Makefile": `
prepare: ; mkfifo pipe
broken: ; false
writer: ; echo hello >pipe
reader: ; cat pipe; echo niceness $$(nice)
last: ; echo '[{"Test": "a TestX", "Reason": "needs root"}, {"Test": "b TestY", "Reason": "needs root"}]' >>$$` + outcomeLogVar + "\n"})
	t.Setenv("MAKEFLAGS", "")

	out, err := runRunner("targets", "prepare", "broken writer | nice: reader", "last")
	if err == nil || err.Error() != "failed targets: broken" {
		t.Errorf("got error %v, want the failed target", err)
	}
	assertMatches(t, out, `hello`, `niceness ([4-9]|1\d)`, `needs root\n +a TestX and 1 more`,
		`Summary:\n +ok +prepare +\d+s\n +FAILED +broken .*\n +ok +writer .*\n +ok +reader .*\n +ok +last `)

	if out, err := runRunner("targets", "last"); err != nil {
		t.Errorf("a passing target failed with %v:\n%s", err, out)
	}
}

func TestHasResult_MatchesSubtestWithSlashInItsName(t *testing.T) {
	r := report{results: map[string]string{"TestFaults": "pass", "TestFaults/crash/1": "pass"}}
	if err := r.checkNamesMatched([]string{"TestFaults/crash", "TestFaults/power"}); err == nil || err.Error() != "no test matches TestFaults/power" {
		t.Errorf("got %v, want only TestFaults/power to be unmatched", err)
	}
}
