package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// event is one line of go test -json.
type event struct {
	Action  string
	Test    string
	Output  string
	Package string
}

func parseEvent(line []byte) event {
	var e event
	if json.Unmarshal(line, &e) != nil { // an error of the go command itself
		return event{Action: "output", Output: string(line) + "\n"}
	}
	return e
}

// A report reads the output of go test -json for one package. It prints the output of each failed
// test as soon as the test ends.
type report struct {
	pkg     string
	verbose bool
	out     io.Writer
	start   time.Time
	// onTestEnd, if set, receives the end of each top-level test and shows the progress.
	onTestEnd func(event)

	partialLine []byte
	output      map[string][]string // unprinted lines by top-level test; "" is the package itself
	logs        map[string][]string // log messages by test
	results     map[string]string   // "pass", "fail" or "skip" by test
	outcomes    []outcome
}

func newReport(pkg string, verbose bool, out io.Writer) *report {
	return &report{pkg: pkg, verbose: verbose, out: out, start: time.Now(),
		output: map[string][]string{}, logs: map[string][]string{}, results: map[string]string{}}
}

func (r *report) Write(p []byte) (int, error) {
	r.partialLine = append(r.partialLine, p...)
	for {
		line, rest, found := bytes.Cut(r.partialLine, []byte("\n"))
		if !found {
			return len(p), nil
		}
		r.handle(parseEvent(line))
		r.partialLine = rest
	}
}

func (r *report) handle(e event) {
	topLevel, _, _ := strings.Cut(e.Test, "/")
	switch e.Action {
	case "output", "build-output":
		r.addOutput(topLevel, e)
	case "pass", "fail", "skip":
		if e.Test == "" {
			return
		}
		r.results[e.Test] = e.Action
		r.addOutcome(e)
		if e.Test == topLevel {
			r.endTest(e)
		}
	}
}

var (
	logPrefix    = regexp.MustCompile(`^\s+\S+\.go:\d+: `)
	progressLine = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |\s*--- (PASS|SKIP): )`)
)

func (r *report) addOutput(topLevel string, e event) {
	if prefix := logPrefix.FindString(e.Output); prefix != "" {
		r.logs[e.Test] = append(r.logs[e.Test], strings.TrimSpace(e.Output[len(prefix):]))
	} else if log := r.logs[e.Test]; len(log) > 0 && !progressLine.MatchString(e.Output) && strings.HasSuffix(log[len(log)-1], ":") {
		log[len(log)-1] += " " + strings.TrimSpace(e.Output) // the cause is on the next line
	}

	if r.verbose {
		fmt.Fprint(r.out, e.Output)
	} else {
		r.output[topLevel] = append(r.output[topLevel], e.Output)
	}
}

// addOutcome records a skipped test with its last log message, or a failed test with its last few.
func (r *report) addOutcome(e event) {
	log := r.logs[e.Test]
	delete(r.logs, e.Test)
	last := func(n int) []string { return log[max(0, len(log)-n):] }
	switch name := r.pkg + " " + e.Test; {
	case e.Action == "skip":
		log = slices.DeleteFunc(log, func(m string) bool { return strings.HasPrefix(m, "WORK=") }) // testscript logs this after the reason
		r.outcomes = append(r.outcomes, outcome{Test: name, Reason: strings.Join(last(1), "")})
	case e.Action == "fail" && len(log) > 0:
		r.outcomes = append(r.outcomes, outcome{Test: name, Reason: "  " + strings.Join(last(3), "\n  "), Failed: true})
	}
}

func (r *report) endTest(e event) {
	if e.Action == "fail" {
		r.printOutput(e.Test)
	}
	delete(r.output, e.Test)
	if r.onTestEnd != nil {
		r.onTestEnd(e)
	}
}

func (r *report) printOutput(test string) {
	if lines := r.output[test]; len(lines) > 0 {
		fmt.Fprint(r.out, strings.Join(lines, ""))
	}
}

// printFailure prints the output outside of tests and the output of tests that never ended, which
// contains panics and timeouts.
func (r *report) printFailure(err error) {
	for _, test := range slices.Backward(slices.Sorted(maps.Keys(r.output))) {
		r.printOutput(test)
	}
	fmt.Fprintf(r.out, "FAIL  %s (%.1fs): %v\n", r.pkg, time.Since(r.start).Seconds(), err)
}

// checkNamesMatched returns an error if one of the names matched no test. The name of a subtest is
// accepted if its parent was skipped, because the subtests are then unknown.
func (r *report) checkNamesMatched(names []string) error {
	var unmatched []string
	for _, name := range names {
		if !r.hasResult(strings.Split(name, "/")) {
			unmatched = append(unmatched, name)
		}
	}
	if len(unmatched) > 0 {
		return fmt.Errorf("no test matches %s", strings.Join(unmatched, ", "))
	}
	return nil
}

func (r *report) hasResult(patterns []string) bool {
	for test, result := range r.results {
		path := strings.Split(test, "/")
		path = path[:min(len(path), len(patterns))] // a subtest's own name may contain a slash
		if len(path) < len(patterns) && result != "skip" {
			continue
		}
		if slices.EqualFunc(patterns[:len(path)], path, matchesName) {
			return true
		}
	}
	return false
}

// namePatterns holds the compiled form of each pattern, because a plan compares every pattern with every test.
var namePatterns sync.Map

func matchesName(pattern, name string) bool {
	compiled, ok := namePatterns.Load(pattern)
	if !ok {
		re, err := regexp.Compile("^" + pattern + "$")
		if err != nil {
			return false // an invalid pattern matches nothing
		}
		compiled, _ = namePatterns.LoadOrStore(pattern, re)
	}
	return compiled.(*regexp.Regexp).MatchString(name)
}
