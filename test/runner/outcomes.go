package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

const modulePrefix = "github.com/baton-db/baton/"

// An outcome is a test that was skipped or has failed. Reason is the end of its log.
type outcome struct {
	Test, Reason string
	Failed       bool
}

// printSummary implements "runner summary". gotestsum would list each of several hundred skipped tests.
func printSummary(files []string, out io.Writer) error {
	var outcomes []outcome
	counts := map[string]int{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		reports := map[string]*report{}
		for line := range bytes.Lines(text) {
			e := parseEvent(line)
			if reports[e.Package] == nil {
				reports[e.Package] = newReport(strings.TrimPrefix(e.Package, modulePrefix), false, io.Discard)
			}
			r := reports[e.Package]
			r.handle(e)
			switch {
			case e.Test != "":
				counts[e.Action]++
			case e.Action == "fail" && !slices.Contains(slices.Collect(maps.Values(r.results)), "fail"):
				counts[e.Action]++
				r.outcomes = append(r.outcomes, outcome{Test: r.pkg, Reason: "  the package did not compile, or its tests did not end; see above", Failed: true})
			}
		}
		for _, pkg := range slices.Sorted(maps.Keys(reports)) {
			outcomes = append(outcomes, reports[pkg].outcomes...)
		}
	}
	printOutcomes(outcomes, out)
	fmt.Fprintf(out, "\nTests and subtests: %d passed, %d failed, %d skipped\n", counts["pass"], counts["fail"], counts["skip"])
	return nil
}

// printOutcomes prints the failures last, so that their causes are at the end of a long log.
func printOutcomes(outcomes []outcome, out io.Writer) {
	printSkips(slices.DeleteFunc(slices.Clone(outcomes), func(o outcome) bool { return o.Failed }), out)
	for _, o := range outcomes {
		if o.Failed {
			fmt.Fprintf(out, "\nFailed: %s\n%s\n", o.Test, o.Reason)
		}
	}
}

// printSkips prints each reason once, with the first test that it applies to.
func printSkips(skips []outcome, out io.Writer) {
	if len(skips) == 0 {
		return
	}
	byReason := map[string][]string{}
	for _, s := range skips {
		byReason[s.Reason] = append(byReason[s.Reason], s.Test)
	}
	fmt.Fprintf(out, "\nSkipped (%d):\n", len(skips))
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		tests := byReason[reason]
		fmt.Fprintf(out, "  %s\n      %s", reason, slices.Min(tests))
		if len(tests) > 1 {
			fmt.Fprintf(out, " and %d more", len(tests)-1)
		}
		fmt.Fprintln(out)
	}
}
