package agent

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A breach appears in the fact and as a condition until it ends.
func TestHealthCheck_ExceededLimitSetsDegradedCondition(t *testing.T) {
	l := newPrimaryLoop()
	l.CheckBreaches = []cluster.CheckBreach{{Check: "cpu", Detail: "cpu: 99 %"}, {Check: "disk", Detail: "disk: 95 %"}}
	f := l.LocalFact()
	if f.FindCheckBreach("cpu") == nil || f.FindCheckBreach("disk") == nil || f.FindCheckBreach("locks") != nil {
		t.Errorf("the fact has %v", f.CheckBreaches)
	}
	l.UpdateConditions(f)
	if got := l.Conditions[cluster.Degraded].Detail; got != "cpu: 99 %; disk: 95 %" {
		t.Errorf("the condition is %q", got)
	}
	l.CheckBreaches = nil
	if l.UpdateConditions(l.LocalFact()); l.Conditions[cluster.Degraded].Detail != "" {
		t.Error("the condition remains after the breach ended")
	}
}
