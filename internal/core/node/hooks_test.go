package node

import (
	"maps"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

func TestSetHookResult_DropsResultsOfDeletedRequests(t *testing.T) {
	n := Node{Cache: NewClusterCache()}
	for _, id := range []string{"a", "b"} {
		n.Cache.Requests[id] = decide.ObservedValue[cluster.Request]{Value: cluster.Request{ID: id}}
		n.SetHookResult(id, "no "+id)
	}
	handedOut := n.Hooks.Results
	delete(n.Cache.Requests, "a")
	n.SetHookResult("c", "")
	if want := map[string]string{"b": "no b", "c": ""}; !maps.Equal(n.Hooks.Results, want) {
		t.Errorf("got results %v, want %v", n.Hooks.Results, want)
	}
	if len(handedOut) != 2 {
		t.Errorf("the previous results map was modified: %v", handedOut)
	}
}
