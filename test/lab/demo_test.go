package lab

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab/load"
)

func TestDemoResult_ReportsWhatTheClientsObserved(t *testing.T) {
	s := timeline.Switch{First: 2, Epoch: 2, Kind: timeline.KindFailover, Ended: true, From: "db1", To: "db2"}
	for want, v := range map[string]Verdict{
		" failed writes: 2, outage 97 ms; 3162 writes acknowledged, 0 lost, no split-brain\n": {OutageMS: 97, Acknowledged: 3162, Failures: map[load.ErrorClass]int{load.Reset: 2}},
		"10 writes acknowledged, 3 lost, 2 in split-brain\n":                                  {Acknowledged: 10, Lost: 3, DoubleWriters: 2},
	} {
		for _, verbose := range []bool{false, true} {
			var out strings.Builder
			if err := printDemoResult(&out, s, v, verbose); err != nil {
				t.Fatal(err)
			}
			if text := out.String(); !strings.HasSuffix(strings.SplitAfter(text, "\n")[1], want) || strings.Contains(text, "steps by node") != verbose {
				t.Errorf("with verbose = %t, want the second line to end with %q:\n%s", verbose, want, text)
			}
		}
	}
}
