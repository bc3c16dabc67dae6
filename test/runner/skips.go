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

// skipLogVar names the file in which "runner targets" collects the skipped tests of all targets.
const skipLogVar = "BATON_SKIP_LOG"

type skip struct{ Test, Reason string }

// reportSkips appends the skipped tests to the skip log, or prints them if there is none.
func reportSkips(skips []skip, out io.Writer) error {
	path := os.Getenv(skipLogVar)
	if path == "" {
		printSkips(skips, out)
		return nil
	}
	line, err := json.Marshal(skips)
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

func readSkipLog(path string) ([]skip, error) {
	log, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all []skip
	for line := range bytes.Lines(log) {
		var skips []skip
		if err := json.Unmarshal(line, &skips); err != nil {
			return nil, fmt.Errorf("read the list of skipped tests: %w", err)
		}
		all = append(all, skips...)
	}
	return all, nil
}

// printSkips prints each reason once, with the first test that it applies to.
func printSkips(skips []skip, out io.Writer) {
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
