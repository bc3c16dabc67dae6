package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/baton-db/baton/test/lab/load"
)

// A Result is what many runs of one drill came to.
type Result struct {
	Fault         string    `json:"fault"`
	With          string    `json:"with"` // who moved the primary
	Profile       string    `json:"profile,omitempty"`
	Runs          int       `json:"runs"`
	OutageMS      Range     `json:"outage_ms"`
	AfterHealMS   Range     `json:"after_heal_ms"`
	Lost          int       `json:"lost"`
	DoubleWriters int       `json:"double_writers"`
	Acknowledged  int       `json:"acknowledged"`
	FailedConnect int       `json:"connects_failed"` // of clients without a time limit of their own
	EndedLogins   int       `json:"logins_ended"`    // connected, and ended before the login was through
	SlowConnects  int       `json:"connects_slow"`   // a second or more: a SYN was retransmitted
	Machine       Machine   `json:"machine"`
	Verdicts      []Verdict `json:"verdicts"`
}

// A Range is of milliseconds, or of what its field says.
type Range struct {
	Min    float64 `json:"min"`
	Median float64 `json:"median"`
	Max    float64 `json:"max"`
}

// Machine is where and under what load it was measured.
type Machine struct {
	Cores      int    `json:"cores"`
	LoadBefore string `json:"load_before"` // of one, five and fifteen minutes
	LoadAfter  string `json:"load_after"`
	Kernel     string `json:"kernel"`
}

// Bench runs a drill again and again. Every run starts from a steady cluster;
// one that cannot is an error and not left out.
func (l *Lab) Bench(ctx context.Context, f Fault, runs int, o load.Options, progress io.Writer) (Result, error) {
	if l.Manager == ByKeepalived && !slices.Contains(keepalivedFaults, f.Name) {
		return Result{}, fmt.Errorf("%s has no meaning with keepalived; it has %s", f.Name,
			strings.Join(keepalivedFaults, ", "))
	}
	r := Result{Fault: f.Name, With: l.Manager, Machine: ThisMachine()}
	if l.Manager == ByBaton {
		r.Profile = l.Profile
	}
	for i := range runs {
		if i > 0 && l.Manager == ByKeepalived {
			if err := l.renewAll(ctx); err != nil {
				return r, fmt.Errorf("run %d of %d: make the rig new: %w", i+1, runs, err)
			}
		}
		v, err := l.Drill(ctx, f, "", o)
		if err != nil {
			return r, fmt.Errorf("run %d of %d: %w", i+1, runs, err)
		}
		if f.Moves && l.Manager == ByBaton {
			v.GateMS = l.untilGate(ctx, v)
		}
		r.add(v)
		fmt.Fprintf(progress, "run %d of %d: outage %.1f ms, lost %d, double writers %d, primary now %s\n",
			i+1, runs, v.OutageMS, v.Lost, v.DoubleWriters, v.Primary)
	}

	r.Machine.LoadAfter = LoadAverage()
	return r, nil
}

// untilGate is how much of an outage passed before the present primary's gate opened; 0 if
// the history does not tell, or tells of another outage.
func (l *Lab) untilGate(ctx context.Context, v Verdict) float64 {
	gate, _, err := l.historyOfEndpoints(ctx, v.Primary)
	took := since(v.began.Add(v.lastAck), gate)
	if err != nil || took < 0 || took > v.OutageMS {
		return 0
	}
	return took
}

func (r *Result) add(v Verdict) {
	r.Verdicts = append(r.Verdicts, v)
	r.Runs = len(r.Verdicts)
	r.OutageMS = middle(r.Verdicts, func(v Verdict) float64 { return v.OutageMS })
	r.AfterHealMS = middle(r.Verdicts, func(v Verdict) float64 { return v.AfterHealMS })
	r.Lost += v.Lost
	r.DoubleWriters += v.DoubleWriters
	r.Acknowledged += v.Acknowledged
	r.FailedConnect += countAll(v.Connects.Failed)
	r.EndedLogins += v.Connects.Logins
	r.SlowConnects += v.Connects.Slow
}

// ThisMachine is the machine, with its load at the beginning.
func ThisMachine() Machine {
	return Machine{Cores: runtime.NumCPU(), LoadBefore: LoadAverage(), Kernel: firstWords("/proc/sys/kernel/osrelease", 1)}
}

// LoadAverage is that of one, five and fifteen minutes.
func LoadAverage() string { return firstWords("/proc/loadavg", 3) }

func firstWords(file string, n int) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return errors.Unwrap(err).Error()
	}
	words := strings.Fields(string(b))
	return strings.Join(words[:min(n, len(words))], " ")
}

// middle is the smallest, the middle and the largest value; of an even number
// of values the middle is the mean of two.
func middle[T any](all []T, value func(T) float64) Range {
	values := make([]float64, 0, len(all))
	for _, v := range all {
		values = append(values, value(v))
	}
	if len(values) == 0 {
		return Range{}
	}
	slices.SortFunc(values, cmp.Compare)
	n := len(values)
	return Range{Min: values[0], Median: (values[(n-1)/2] + values[n/2]) / 2, Max: values[n-1]}
}
