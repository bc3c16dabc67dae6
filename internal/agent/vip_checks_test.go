package agent

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSetConditionDetail_MergesSources(t *testing.T) {
	l := newPrimaryLoop()
	l.setConditionDetail(cluster.AddressOnUnmanagedHost, "bind", "a")
	l.setConditionDetail(cluster.AddressOnUnmanagedHost, "others", "b")
	if got := l.Conditions[cluster.AddressOnUnmanagedHost].Detail; got != "a; b" {
		t.Errorf("the detail is %q", got)
	}
	l.setConditionDetail(cluster.AddressOnUnmanagedHost, "bind", "")
	if got := l.Conditions[cluster.AddressOnUnmanagedHost].Detail; got != "b" {
		t.Errorf("the detail is %q", got)
	}
	l.setConditionDetail(cluster.AddressOnUnmanagedHost, "others", "")
	if len(l.Conditions) > 0 {
		t.Errorf("conditions remain: %v", l.Conditions)
	}
}
