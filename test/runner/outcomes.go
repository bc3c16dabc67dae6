package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// outcomeLogVar names the file in which "runner targets" collects the outcomes of all targets.
const outcomeLogVar = "BATON_OUTCOME_LOG"

// An outcome is a test that was skipped or has failed. Reason is the end of its log.
type outcome struct {
	Test, Reason string
	Failed       bool
}

// reportOutcomes appends the outcomes to the log, or prints them if there is none.
func reportOutcomes(outcomes []outcome, out io.Writer) error {
	path := os.Getenv(outcomeLogVar)
	if path == "" {
		printOutcomes(outcomes, out)
		return nil
	}
	line, err := json.Marshal(outcomes)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = log.Write(append(line, '\n'))
	return errors.Join(err, log.Close())
}

func readOutcomeLog(path string) ([]outcome, error) {
	log, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all []outcome
	for line := range bytes.Lines(log) {
		var outcomes []outcome
		if err := json.Unmarshal(line, &outcomes); err != nil {
			return nil, fmt.Errorf("read the list of skipped and failed tests: %w", err)
		}
		all = append(all, outcomes...)
	}
	return all, nil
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
