package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// repositoryPool enters the root of the repository and returns the tests of the pool.
func repositoryPool(t *testing.T) []poolTest {
	t.Helper()
	t.Chdir(repositoryRoot)
	all, err := listPoolTests()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// replayPart returns how long a part takes on two cores by the recorded times, and its tests without one.
func replayPart(t *testing.T, all []poolTest, name string) (took time.Duration, unrecorded []string) {
	t.Helper()
	times, err := readTimes(recordedTimesFile)
	if err != nil {
		t.Fatal(err)
	}
	tests, err := selectParts(all, name)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range tests {
		if _, ok := times[test.id()]; !ok {
			unrecorded = append(unrecorded, test.id())
		}
	}
	testsuite.RunInVirtualTime(t, func(*testing.T) {
		start := time.Now()
		schedule(planPool(tests, times, 3), 3, func(j poolJob) { <-time.After(j.expected) })
		took = time.Since(start)
	})
	t.Logf("%s: %d tests, %s", name, len(tests), took)
	return took, unrecorded
}

func TestCommitTests_FitTheBudget(t *testing.T) {
	const budget = 18 * time.Minute
	took, unrecorded := replayPart(t, repositoryPool(t), commitPart)
	if took > budget {
		t.Errorf("commitTests take %s, but the budget is %s: move a test to the full suite", took, budget)
	}
	if len(unrecorded) > 0 {
		t.Errorf("%v have no recorded time: run them, and then go run ./test/runner record-times", unrecorded)
	}
}

// Each commit runs all tests outside the pool, so only the rows that cite the pool need a check.
func TestCommitTests_CoverEachInvariantAndDestructiveAction(t *testing.T) {
	all := repositoryPool(t)
	page, err := os.ReadFile("docs/dev/safety.md")
	if err != nil {
		t.Fatal(err)
	}
	testName := regexp.MustCompile(`\bTest[A-Z]\w+`)
	for _, name := range testName.FindAllString(string(page), -1) {
		if slices.Contains(benchmarkTests, name) {
			t.Errorf("docs/dev/safety.md cites the benchmark %s, which no suite runs", name)
		}
	}
	_, tables, _ := strings.Cut(string(page), "\n## Destructive actions")
	tables, _, _ = strings.Cut(tables, "\n## Known gaps")
	rows := 0
	for row := range strings.Lines(tables) {
		labs := slices.DeleteFunc(testName.FindAllString(row, -1), func(name string) bool {
			return !slices.ContainsFunc(all, func(test poolTest) bool { return test.name == name })
		})
		if len(labs) == 0 || row[0] != '|' {
			continue
		}
		rows++
		if !slices.ContainsFunc(labs, func(name string) bool { return slices.Contains(commitTests, name) }) {
			t.Errorf("commitTests needs one of %v for the row %.60q of docs/dev/safety.md", labs, row)
		}
	}
	if rows < 40 {
		t.Errorf("found only %d rows that cite a lab", rows)
	}
}

func TestParts_FitTheirLimit(t *testing.T) {
	const limit = 40 * time.Minute
	all := repositoryPool(t)
	for _, name := range partNames() {
		if took, _ := replayPart(t, all, name); took == 0 || took > limit {
			t.Errorf("the part %s takes %s, want some tests and at most %s: move tests, or add a part", name, took, limit)
		}
	}
}

func TestParts_AllRunNightlyAndBeforeRelease(t *testing.T) {
	t.Chdir(repositoryRoot)
	const call = "uses: ./.github/workflows/full.yml"
	for file, want := range map[string]string{"full": "part: [" + strings.Join(partNames(), ", ") + "]", "nightly": call, "release": call} {
		if text, err := os.ReadFile(".github/workflows/" + file + ".yml"); !strings.Contains(string(text), want) {
			t.Errorf("the workflow %s lacks %q (error: %v)", file, want, err)
		}
	}
}

func TestTiers_ListOnlyExistingTests(t *testing.T) {
	packages := repositoryPackages(t)
	all, listed := repositoryPool(t), commitTests
	for i, id := range listed {
		if slices.Index(listed, id) != i || !slices.ContainsFunc(all, func(test poolTest) bool { return test.id() == id }) {
			t.Errorf("%s is listed twice or does not exist", id)
		}
	}
	if _, err := selectTests(all, slices.Concat(exclusiveTests, heavyTests, burstyTests, slices.Concat(sharedLabGroups...))); err != nil {
		t.Error(err)
	}
	for _, test := range all {
		if p := packages[test.pkg]; len(p.tests) == 0 || slices.ContainsFunc(test.run, func(name string) bool { return !p.hasTest(name) }) {
			t.Errorf("%s lacks tests of %v", test.pkg, test.run)
		}
	}
}

func TestTiers_GroupsHaveOnePackageAndVersion(t *testing.T) {
	all := repositoryPool(t)
	times, err := readTimes(recordedTimesFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, j := range planPool(all, times, 3) {
		for _, test := range j.tests[1:] {
			if test.pkg != j.tests[0].pkg || test.version != j.tests[0].version || strings.Contains(test.name, "/") {
				t.Errorf("%s cannot run in one process with %s", test.id(), j.tests[0].id())
			}
		}
	}
}

func TestTiers_ExclusiveTestLeavesItsGroup(t *testing.T) {
	const exclusive = "TestSwitchover_LockedCandidateDoesNotBlockWrites"
	jobs := planPool([]poolTest{{name: "TestSwitchover_A"}, {name: exclusive}, {name: "TestSwitchover_B"}}, nil, 3)
	if len(jobs) != 2 || jobs[0].String() != exclusive || jobs[0].slots != 3 || jobs[1].slots != 1 {
		t.Errorf("got %+v, want the exclusive test alone, and the others in one slot", jobs)
	}
}
