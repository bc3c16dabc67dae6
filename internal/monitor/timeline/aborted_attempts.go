package timeline

import "fmt"

// abortedAttemptsBefore returns the failed attempts of a switchover to stop the writes that began before the given time.
func (s Switch) abortedAttemptsBefore(at Millis) (all []Stall) {
	for _, sp := range s.Spans {
		if sp.Step == StepSuspendClients && sp.Outcome == OutcomeFailed && sp.Start < at {
			all = append(all, Stall{At: sp.Start, Took: min(sp.End(), at) - sp.Start})
		}
	}
	return all
}

func totalStallTime(stalls []Stall) (total Millis) {
	for _, s := range stalls {
		total += s.Took
	}
	return total
}

func (s Switch) describeAbortedAttempts() string {
	attempts := "an aborted attempt"
	if n := len(s.AbortedAttempts); n > 1 {
		attempts = fmt.Sprintf("%d aborted attempts", n)
	}
	return fmt.Sprintf("%s in %s to stop the writes on %s", FormatDuration(totalStallTime(s.AbortedAttempts).Duration()), attempts, s.From)
}
