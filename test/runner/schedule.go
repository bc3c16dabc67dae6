package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// A poolTest is the unit that the pool selects and measures: one test, or a part of a package.
type poolTest struct {
	pkg       string
	name      string // empty for a part of a package
	run, skip []string
	version   version
	share     int // the rotation number on which a rotating test runs
}

// id returns the name by which tiers.go, the recorded times and the user refer to the test.
func (t poolTest) id() string {
	return strings.TrimSuffix(cmp.Or(t.name, t.pkg)+"@"+t.version.name, "@")
}

func (t poolTest) isIn(patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		return matchesName(p, t.id()) || p == t.pkg && t.version.name == ""
	})
}

// runsInRotation reports whether a commit with this rotation number runs the test.
func (t poolTest) runsInRotation(rotation int) bool {
	return !slices.Contains(rotatingTests, t.id()) || t.share == rotation%testsuite.Shares
}

// cost returns for how long the test occupies how many of three slots.
func (t poolTest) cost(times map[string]usage) time.Duration {
	return time.Duration(t.neededSlots(3)) * t.expectedTime(times)
}

func (t poolTest) expectedTime(times map[string]usage) time.Duration {
	if recorded, ok := times[t.id()]; ok {
		return recorded.wall
	}
	return unknownWallTime
}

func (t poolTest) neededSlots(slots int) int {
	switch {
	case t.isIn(exclusiveTests):
		return slots
	case t.isIn(heavyTests):
		return min(2, slots)
	}
	return 1
}

// assignShares divides the rotating tests into shares of about equal cost, so that no commit takes
// much longer than another.
func assignShares(all []poolTest, times map[string]usage) {
	var rotating []*poolTest
	costs := map[*poolTest]time.Duration{}
	for i := range all {
		if t := &all[i]; slices.Contains(rotatingTests, t.id()) {
			rotating, costs[t] = append(rotating, t), t.cost(times)
		}
	}
	slices.SortFunc(rotating, func(a, b *poolTest) int { return cmp.Or(cmp.Compare(costs[b], costs[a]), cmp.Compare(a.id(), b.id())) })
	totals := make([]time.Duration, testsuite.Shares)
	for _, t := range rotating {
		t.share = slices.Index(totals, slices.Min(totals))
		totals[t.share] += costs[t]
	}
}

var testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

// listPoolTests returns the tests of all tiers.
func listPoolTests() ([]poolTest, error) {
	var all []poolTest
	for _, pkg := range labPackages {
		files, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
		if err != nil || len(files) == 0 {
			return nil, fmt.Errorf("no tests in %s: start the runner in the root of the repository", pkg)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			for _, m := range testDeclaration.FindAllStringSubmatch(string(source), -1) {
				all = append(all, splitLabTest(pkg, m[1])...)
			}
		}
	}
	for pkg, name := range pooledPackageTests {
		all = append(all, poolTest{pkg: pkg, name: name, run: []string{name}})
	}
	all = append(all, versionTests()...)
	times, err := readTimes(recordedTimesFile)
	assignShares(all, times)
	return all, err
}

// splitLabTest returns a lab test, and those of its subtests that have a tier of their own.
func splitLabTest(pkg, name string) []poolTest {
	if slices.Contains(benchmarkTests, name) {
		return nil
	}
	subtests := slices.DeleteFunc(slices.Clone(rotatingTests), func(n string) bool { return !strings.HasPrefix(n, name+"/") })
	tests := []poolTest{{pkg: pkg, name: name, run: []string{name}, skip: subtests}}
	for _, sub := range subtests {
		tests = append(tests, poolTest{pkg: pkg, name: sub, run: []string{sub}})
	}
	return tests
}

// selectTests returns the tests of any tier that match the patterns. Without patterns, it returns
// the tests of the rotation.
func selectTests(all []poolTest, patterns []string, rotation int) ([]poolTest, error) {
	for _, p := range patterns {
		if !slices.ContainsFunc(all, func(t poolTest) bool { return t.isIn([]string{p}) }) {
			return nil, fmt.Errorf("no test matches %s; go run ./test/runner pool -list '.*' shows the names", p)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(t poolTest) bool {
		if len(patterns) > 0 {
			return !t.isIn(patterns)
		}
		return !t.runsInRotation(rotation)
	}), nil
}

// currentRotation returns the rotation number: the number of commits, so that consecutive commits
// run all shares. A shallow clone uses the time of the commit, and a source archive uses 0.
func currentRotation() (int, error) {
	git := func(args ...string) string {
		out, _ := exec.Command("git", args...).Output() // empty without a repository
		return strings.TrimSpace(string(out))
	}
	text := os.Getenv(testsuite.RotationEnv)
	if text == "" && git("rev-parse", "--is-shallow-repository") == "true" {
		text = git("log", "-1", "--format=%ct")
	}
	rotation, err := strconv.Atoi(cmp.Or(text, git("rev-list", "--count", "HEAD"), "0"))
	if err != nil || rotation < 0 {
		return 0, fmt.Errorf("%s=%q: use a number from 0 to %d", testsuite.RotationEnv, text, testsuite.Shares-1)
	}
	return rotation % testsuite.Shares, nil
}

// A poolJob is one process that runs tests of one package and version, one after another.
type poolJob struct {
	tests    []poolTest
	slots    int
	expected time.Duration
	cpu      time.Duration // 0 if it was not measured
}

// isLight reports whether the job mostly waits.
func (j poolJob) isLight() bool { return j.slots == 1 && j.cpu > 0 && j.cpu <= j.expected*55/100 }

// timeout allows for a slow machine, and for the time that lab tests reserve for their cleanup.
func (j poolJob) timeout() time.Duration { return 6*time.Minute + 4*j.expected }

func (j poolJob) String() string {
	if len(j.tests) > 1 {
		return fmt.Sprintf("%s and %d more", j.tests[0].id(), len(j.tests)-1)
	}
	return j.tests[0].id()
}

// planPool returns the jobs in their starting order: the longest first among those that need the
// same number of slots. Larger jobs come first, because smaller ones would never leave them room.
func planPool(tests []poolTest, times map[string]usage, slots int) []poolJob {
	var jobs []poolJob
	jobOfGroup := map[int]int{}
	for _, t := range tests {
		group := slices.IndexFunc(sharedLabGroups, t.isIn)
		if _, exists := jobOfGroup[group]; !exists || group < 0 {
			jobOfGroup[group], jobs = len(jobs), append(jobs, poolJob{slots: 1})
		}
		j := &jobs[jobOfGroup[group]]
		j.tests, j.expected, j.slots = append(j.tests, t), j.expected+t.expectedTime(times), max(j.slots, t.neededSlots(slots))
		j.cpu += times[t.id()].cpu
	}
	slices.SortFunc(jobs, func(a, b poolJob) int {
		return cmp.Or(cmp.Compare(b.slots, a.slots), cmp.Compare(b.expected, a.expected), cmp.Compare(a.String(), b.String()))
	})
	return jobs
}

// schedule calls run once for each job. It always starts the first job that fits into the free slots.
// While all jobs are light, four of them share three slots.
func schedule(jobs []poolJob, slots int, run func(poolJob)) {
	waiting, free, notLight, ended := slices.Clone(jobs), slots, 0, make(chan poolJob)
	for len(waiting) > 0 || free < slots {
		i := slices.IndexFunc(waiting, func(j poolJob) bool { return j.slots <= free })
		if i < 0 && notLight == 0 && free+slots/3 > 0 && len(waiting) > 0 && waiting[0].slots == 1 {
			i = slices.IndexFunc(waiting, poolJob.isLight)
		}
		if i < 0 {
			j := <-ended
			if free += j.slots; !j.isLight() {
				notLight--
			}
			continue
		}
		j := waiting[i]
		if waiting, free = slices.Delete(waiting, i, i+1), free-j.slots; !j.isLight() {
			notLight++
		}
		go func() {
			run(j)
			ended <- j
		}()
	}
}
