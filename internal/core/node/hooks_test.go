package node

import (
	"maps"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

func TestWhatHooksSaidIsKeptForAsLongAsItsRequest(t *testing.T) {
	n := Node{Board: NewBoard()}
	for _, id := range []string{"a", "b"} {
		n.Board.Requests[id] = decide.Observed[cluster.Request]{Value: cluster.Request{ID: id}}
		n.HooksSaid(id, "no "+id)
	}
	handedOut := n.Hooks.Results
	delete(n.Board.Requests, "a")
	n.HooksSaid("c", "")
	if want := map[string]string{"b": "no b", "c": ""}; !maps.Equal(n.Hooks.Results, want) {
		t.Errorf("it remembers %v, want %v", n.Hooks.Results, want)
	}
	if len(handedOut) != 2 {
		t.Errorf("what was handed out has changed: %v", handedOut)
	}
}
