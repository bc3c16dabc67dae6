package drivers

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// faultTitles are what the faults are called where people read of them.
var faultTitles = map[string]string{"switchover": "planned switch", "crash": "server killed", "freeze": "server hangs",
	"power": "host lost"}

func titleOf(fault string) string {
	if title, ok := faultTitles[fault]; ok {
		return title
	}
	return fault
}

// Print writes the result as tables for people: a line for each driver, way in and settings.
func Print(out io.Writer, r Result) error {
	faults := r.faults()
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "DRIVER\tWAY IN\tSETTINGS")
	for _, f := range faults {
		fmt.Fprintf(w, "\t%s", strings.ToUpper(titleOf(f)))
	}
	fmt.Fprintln(w, "\tERRORS\tDEAD\tLOST\tDOUBLED")

	for _, line := range r.lines() {
		errors, dead, lost, doubled := map[string]int{}, 0, 0, 0
		fmt.Fprintf(w, "%s\t%s\t%s", line[0].Driver, line[0].Way, line[0].Settings)
		for _, c := range line {
			fmt.Fprintf(w, "\t%s (%s)", c.text(c.Median), c.text(c.Worst))
			for label, n := range c.Errors {
				errors[label] += n
			}
			dead, lost, doubled = dead+c.Dead, lost+c.Lost, doubled+c.Doubled
		}
		fmt.Fprintf(w, "\t%s\t%d\t%d\t%d\n", counts(errors), dead, lost, doubled)
	}
	for _, m := range r.Missing {
		fmt.Fprintf(w, "%s\t%s\t%s\tnot measured: %s\n", m.Driver, m.Way, m.Settings, firstLine(m.Why))
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("write the table: %w", err)
	}
	_, err := fmt.Fprintf(out, "median (worst) time without a write; %d writes were acknowledged; %s, profile %s; "+
		"%d cores, Linux %s, load average %s before and %s after\n", r.Writes, r.Server, r.Profile, r.Machine.Cores,
		r.Machine.Kernel, r.Machine.LoadBefore, r.Machine.LoadAfter)
	return err
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// faults are those of the result, in order.
func (r Result) faults() (all []string) {
	for _, c := range r.Cells {
		if !slices.Contains(all, c.Fault) {
			all = append(all, c.Fault)
		}
	}
	return all
}

// lines are the cells of each client.
func (r Result) lines() (all [][]Cell) {
	for _, c := range r.Cells {
		if last := len(all) - 1; last >= 0 && all[last][0].Driver == c.Driver && all[last][0].Way == c.Way &&
			all[last][0].Settings == c.Settings {
			all[last] = append(all[last], c)
			continue
		}
		all = append(all, []Cell{c})
	}
	return all
}

// text is a time of the cell for people.
func (c Cell) text(ms float64) string {
	for _, m := range c.Each {
		if m.Open && m.Away == ms {
			return fmt.Sprintf("> %.0f s", Cap.Seconds())
		}
	}
	if ms < 9950 {
		return fmt.Sprintf("%.1f s", ms/1000)
	}
	return fmt.Sprintf("%.0f s", ms/1000)
}

// counts shows how many of what, the most first.
func counts(n map[string]int) string {
	keys := slices.Sorted(maps.Keys(n))
	slices.SortStableFunc(keys, func(a, b string) int { return n[b] - n[a] })
	var parts []string
	for _, k := range keys {
		parts = append(parts, fmt.Sprintf("%d %s", n[k], k))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}
