package agent

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSetConditionDetail_MergesSources(t *testing.T) {
	l := newPrimaryLoop()
	l.setConditionDetail(cluster.AddressForeign, "bind", "a")
	l.setConditionDetail(cluster.AddressForeign, "others", "b")
	if got := l.Conditions[cluster.AddressForeign].Detail; got != "a; b" {
		t.Errorf("the detail is %q", got)
	}
	l.setConditionDetail(cluster.AddressForeign, "bind", "")
	if got := l.Conditions[cluster.AddressForeign].Detail; got != "b" {
		t.Errorf("the detail is %q", got)
	}
	l.setConditionDetail(cluster.AddressForeign, "others", "")
	if len(l.Conditions) > 0 {
		t.Errorf("conditions remain: %v", l.Conditions)
	}
}
