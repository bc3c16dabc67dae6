package check

import (
	"maps"
	"slices"
)

// An Event is a scheduled event.
type Event struct {
	Definition string // everything that Baton must not change
	IsEnabled  bool
}

// An EventRun is the row that one execution of an event has written.
type EventRun struct {
	Event, Node    string
	HasCorrectText bool
	WasReadOnly    bool
}

// Schedule has the events of a server by name, and their runs by a unique key.
type Schedule struct {
	Events map[string]Event
	Runs   map[string]EventRun
}

// Events reports events that differ from the earlier schedule, have not run on the primary since
// then, or run elsewhere. The primary's schedule must have been read last.
func Events(earlier Schedule, byNode map[string]Schedule, primary string) (found []Violation) {
	report := func(format string, args ...any) {
		if v := Violationf(ScheduledEvents, format, args...)[0]; !slices.Contains(found, v) {
			found = append(found, v)
		}
	}
	hasRun := map[string]bool{}
	for key, run := range byNode[primary].Runs {
		if _, isOld := earlier.Runs[key]; isOld {
			continue
		}
		hasRun[run.Event] = hasRun[run.Event] || run.Node == primary
		switch {
		case !earlier.Events[run.Event].IsEnabled:
			report("the disabled event %s has run on %s", run.Event, run.Node)
		case !run.HasCorrectText:
			report("the event %s has written another text on %s", run.Event, run.Node)
		case run.WasReadOnly:
			report("the event %s has run on %s while that server was read-only", run.Event, run.Node)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for name, want := range earlier.Events {
			switch got, shouldRun := byNode[node].Events[name], want.IsEnabled && node == primary; {
			case got.Definition != want.Definition:
				report("the event %s on %s has changed from %q to %q", name, node, want.Definition, got.Definition)
			case got.IsEnabled != shouldRun:
				report("the event %s on %s has enabled = %t, and the primary is %s", name, node, got.IsEnabled, primary)
			case shouldRun && !hasRun[name]:
				report("the event %s does not run on the primary %s", name, node)
			}
		}
		for key, run := range byNode[node].Runs {
			if _, exists := byNode[primary].Runs[key]; !exists {
				report("%s has a row of the event %s that the primary lacks", node, run.Event)
			}
		}
	}
	return found
}
