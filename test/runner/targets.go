package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

type target struct {
	name        string
	lowPriority bool

	err      error
	duration time.Duration
}

// runTargets runs the targets of all stages and prints a summary. It returns an error if a target
// failed.
func runTargets(makeProgram string, stages []string, out io.Writer) error {
	outcomeLog, err := os.CreateTemp("", "baton-outcomes")
	if err != nil {
		return err
	}
	defer os.Remove(outcomeLog.Name())
	if err := outcomeLog.Close(); err != nil {
		return err
	}

	// Child processes write to a file directly. With a pipe, a server that a failed test has left
	// running would keep the pipe open and block the remaining targets.
	if _, isFile := out.(*os.File); !isFile {
		out = &syncWriter{w: out}
	}
	start := time.Now()
	var all []*target
	for _, stage := range stages {
		var wg sync.WaitGroup
		for list := range strings.SplitSeq(stage, "|") {
			targets := parseTargets(list)
			all = append(all, targets...)
			wg.Go(func() {
				for _, t := range targets {
					t.run(makeProgram, outcomeLog.Name(), out)
				}
			})
		}
		wg.Wait()
	}

	outcomes, err := readOutcomeLog(outcomeLog.Name())
	printOutcomes(outcomes, out)
	return errors.Join(err, printSummary(all, time.Since(start), out))
}

func parseTargets(list string) []*target {
	list, lowPriority := strings.CutPrefix(strings.TrimSpace(list), "nice:")
	var targets []*target
	for name := range strings.FieldsSeq(list) {
		targets = append(targets, &target{name: name, lowPriority: lowPriority})
	}
	return targets
}

func (t *target) run(makeProgram, outcomeLog string, out io.Writer) {
	args := []string{makeProgram, "--no-print-directory", "--silent", t.name}
	if t.lowPriority {
		// At the lowest priority, other busy processes would starve these targets.
		args = append([]string{"nice", "-n", "4"}, args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), outcomeLogVar+"="+outcomeLog)
	cmd.Stdout, cmd.Stderr = out, out

	fmt.Fprintf(out, "=== make %s\n", t.name)
	start := time.Now()
	t.err = cmd.Run()
	t.duration = time.Since(start)
	if t.err != nil {
		fmt.Fprintf(out, "=== make %s failed: %v\n", t.name, t.err)
	}
}

// printSummary prints the result and duration of each target. It returns an error that names the
// failed targets.
func printSummary(targets []*target, total time.Duration, out io.Writer) error {
	const row = "  %-6s  %-22s %7s\n"
	var failed []string
	fmt.Fprintln(out, "\nSummary:")
	for _, t := range targets {
		result := "ok"
		if t.err != nil {
			result, failed = "FAILED", append(failed, t.name)
		}
		fmt.Fprintf(out, row, result, t.name, t.duration.Round(time.Second))
	}
	fmt.Fprintf(out, row, "", "total elapsed", total.Round(time.Second))
	if len(failed) > 0 {
		return fmt.Errorf("failed targets: %s", strings.Join(failed, ", "))
	}
	return nil
}
