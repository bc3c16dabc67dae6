package wholeagent

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

var (
	firstSeed = flag.Uint64("from", 0, "the first seed")
	seedCount = flag.Uint64("seeds", 4, "the number of seeds")
	isStrict  = flag.Bool("strict", false, "fail on every wrong outage time")
	traceDir  = flag.String("traces", "", "a directory for the complete traces of failed runs")
)

func TestRandomFaults_ViolateNothing(t *testing.T) {
	total := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			plan := NewPlan(seed)
			plan.IsStrict = *isStrict
			for what, n := range mustPass(t, plan).Counts {
				total[what] += n
			}
		})
	}
	t.Log(total)
}

func mustPass(t *testing.T, plan Plan) Result {
	t.Helper()
	r := Run(t, plan)
	if r.Violation == "" {
		return r
	}
	if *traceDir == "" {
		t.Errorf("%s\n%s\n%s", plan, strings.Join(r.Trace[max(len(r.Trace)-300, 0):], "\n"), r.Violation)
		return r
	}
	t.Errorf("seed %d %s", plan.Seed, r.Violation)
	if err := os.WriteFile(filepath.Join(*traceDir, path.Base(t.Name())), []byte(plan.String()+strings.Join(r.Trace, "\n")+"\n"), 0o600); err != nil {
		t.Error(err)
	}
	return r
}
