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

func countRotations(test poolTest) (n int) {
	for rotation := range testsuite.Shares {
		if test.runsInRotation(rotation) {
			n++
		}
	}
	return n
}

// Tests outside the pool need no check, because every commit runs all other parts completely.
func TestTiers_SafetyEvidenceRunsOnEveryCommit(t *testing.T) {
	all := repositoryPool(t)
	page, err := os.ReadFile("docs/dev/safety.md")
	if err != nil {
		t.Fatal(err)
	}
	cited, found := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(string(page), -1), 0
	for _, test := range all {
		if topLevel, _, _ := strings.Cut(test.name, "/"); slices.Contains(cited, topLevel) {
			found++
			if countRotations(test) != testsuite.Shares {
				t.Errorf("docs/dev/safety.md cites %s, so it must run on every commit: remove it from its list in tiers.go", test.id())
			}
		}
	}
	for _, name := range benchmarkTests {
		if slices.Contains(cited, name) {
			t.Errorf("docs/dev/safety.md cites the benchmark %s, which CI does not run", name)
		}
	}
	if found < 50 {
		t.Errorf("found only %d cited tests in the pool", found)
	}
}

func TestTiers_EachRotatingTestIsInOneShare(t *testing.T) {
	for _, test := range repositoryPool(t) {
		if n := countRotations(test); slices.Contains(rotatingTests, test.id()) && n != 1 {
			t.Errorf("%s is in %d shares", test.id(), n)
		}
	}
}

func TestTiers_ListOnlyExistingTests(t *testing.T) {
	packages := repositoryPackages(t)
	all, listed := repositoryPool(t), rotatingTests
	for i, id := range listed {
		if slices.Index(listed, id) != i || !slices.ContainsFunc(all, func(test poolTest) bool { return test.id() == id }) {
			t.Errorf("%s is listed twice or does not exist", id)
		}
	}
	if _, err := selectTests(all, slices.Concat(exclusiveTests, heavyTests, slices.Concat(sharedLabGroups...)), 0); err != nil {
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

func TestTiers_SharesTakeAboutEqualTime(t *testing.T) {
	all := repositoryPool(t)
	times, err := readTimes(recordedTimesFile)
	if err != nil {
		t.Fatal(err)
	}
	totals := make([]time.Duration, testsuite.Shares)
	for _, test := range all {
		if slices.Contains(rotatingTests, test.id()) {
			totals[test.share] += test.cost(times)
		}
	}
	if slices.Max(totals) > 2*slices.Min(totals) {
		t.Errorf("the shares take %v: split the longest rotating test", totals)
	}
}
