package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A poolTest is the unit that the pool selects and measures: one test, or a part of a package.
type poolTest struct {
	pkg       string
	name      string // empty for a part of a package
	run, skip []string
	version   version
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

// part returns the name of the test's part of the full suite.
func (t poolTest) part() string {
	return parts[slices.IndexFunc(parts, func(p part) bool { return t.isIn(p.patterns) })].name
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

var testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

// listPoolTests returns the tests of all tiers.
func listPoolTests() ([]poolTest, error) {
	var all []poolTest
	for _, pkg := range slices.Concat(labPackages, mixedPackages) {
		files, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
		if err != nil || len(files) == 0 {
			return nil, fmt.Errorf("no tests in %s: start the runner in the root of the repository", pkg)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			if !strings.HasPrefix(string(source), "//go:build lab\n") {
				continue
			}
			for _, m := range testDeclaration.FindAllStringSubmatch(string(source), -1) {
				all = append(all, splitLabTest(pkg, m[1])...)
			}
		}
	}
	return append(all, versionTests()...), nil
}

// splitLabTest returns a lab test, and those of its subtests that run separately.
func splitLabTest(pkg, name string) []poolTest {
	if slices.Contains(benchmarkTests, name) {
		return nil
	}
	subtests := slices.DeleteFunc(slices.Clone(separateSubtests), func(n string) bool { return !strings.HasPrefix(n, name+"/") })
	tests := []poolTest{{pkg: pkg, name: name, run: []string{name}, skip: subtests}}
	for _, sub := range subtests {
		tests = append(tests, poolTest{pkg: pkg, name: sub, run: []string{sub}})
	}
	return tests
}

// selectTests returns the tests of any part that match the patterns.
func selectTests(all []poolTest, patterns []string) ([]poolTest, error) {
	for _, p := range patterns {
		if !slices.ContainsFunc(all, func(t poolTest) bool { return t.isIn([]string{p}) }) {
			return nil, fmt.Errorf("no test matches %s; go run ./test/runner pool -list '.*' shows the names", p)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(t poolTest) bool { return !t.isIn(patterns) }), nil
}

// selectParts returns the tests of the named parts.
func selectParts(all []poolTest, names ...string) ([]poolTest, error) {
	for _, name := range names {
		if !slices.Contains(partNames(), name) {
			return nil, fmt.Errorf("the full suite has no part %q; use one of: %s", name, strings.Join(partNames(), " "))
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(t poolTest) bool { return !slices.Contains(names, t.part()) }), nil
}

func partNames() (names []string) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

// A poolJob is one process that runs tests of one package and version, one after another.
type poolJob struct {
	tests    []poolTest
	slots    int
	expected time.Duration
	cpu      time.Duration // 0 if it was not measured
}

// cores returns the job's average use of the CPU. A job that was not measured counts as busy,
// and a bursty one uses at least the share of its slot.
func (j poolJob) cores() float64 {
	if j.cpu == 0 {
		return 1
	}
	average := j.cpu.Seconds() / j.expected.Seconds()
	if slices.ContainsFunc(j.tests, func(t poolTest) bool { return t.isIn(burstyTests) }) {
		return max(average, coresPerSlot)
	}
	return average
}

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
		if t.isIn(exclusiveTests) {
			group = -1 // the rest of its group need not run alone
		}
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

// coresPerSlot limits the load up to which an extra job starts. It is 90 % of two cores for three slots.
const coresPerSlot = 0.6

// schedule calls run once for each job. It always starts the first job that fits into the free slots.
// Most labs wait more than they compute, so one ordinary job for each three slots may run without a
// slot, if the recorded CPU times leave room for it. No job runs beside an exclusive one.
func schedule(jobs []poolJob, slots int, run func(poolJob)) {
	waiting, ended := slices.Clone(jobs), make(chan func())
	free, extra, load := slots, 0, 0.0
	start := func(i, usedSlots, usedExtra int) {
		j := waiting[i]
		waiting, free, extra, load = slices.Delete(waiting, i, i+1), free-usedSlots, extra+usedExtra, load+j.cores()
		go func() {
			run(j)
			ended <- func() { free, extra, load = free+usedSlots, extra-usedExtra, load-j.cores() }
		}()
	}
	fitsSlots := func(j poolJob) bool { return j.slots <= free }
	fitsExtra := func(j poolJob) bool { return j.slots == 1 && load+j.cores() <= coresPerSlot*float64(slots) }
	// Exclusive jobs come first, so the extra jobs begin when a smaller job has started.
	isShared := false
	for len(waiting) > 0 || free < slots || extra > 0 {
		if i := slices.IndexFunc(waiting, fitsSlots); i >= 0 {
			isShared = waiting[i].slots < slots
			start(i, waiting[i].slots, 0)
		} else if i := slices.IndexFunc(waiting, fitsExtra); i >= 0 && isShared && extra < slots/3 {
			start(i, 0, 1)
		} else {
			(<-ended)()
		}
	}
}
