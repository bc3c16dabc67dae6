package auth

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// keptActions is how many actions the cluster remembers.
const keptActions = 1000

// Action is one thing that somebody did, or was refused.
type Action struct {
	Schema int `json:"schema"`
	// At and ID name it together; ID is that of the request, where it is one.
	At string `json:"at"` // RFC 3339, with all digits, so that names sort by time
	ID string `json:"id"`

	Who  Person `json:"who"`
	Node string `json:"node"` // whose agent was asked
	// What was asked for, in words: "switchover to db2".
	What  string `json:"what"`
	Why   string `json:"why,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"` // that the person was looking at
	// Result is what has become of it; empty while that is open.
	Result string `json:"result,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// stamp has a fixed width.
const stamp = "2006-01-02T15:04:05.000000000Z"

// Stamp writes the time of an action.
func Stamp(t time.Time) string { return t.UTC().Format(stamp) }

// Note writes an action into the list, or again once its result is known.
func Note(ctx context.Context, n Notes, a Action) error {
	a.Schema = schema
	value, err := json.Marshal(a)
	if err == nil {
		err = n.PutNote(ctx, actionsKind, a.At+"-"+a.ID, value, keptActions)
	}
	if err != nil {
		return fmt.Errorf("note who asked for %s: %w", a.What, err)
	}
	return nil
}

// Actions lists what was done, the newest first.
func Actions(ctx context.Context, n Notes) ([]Action, error) {
	notes, err := n.Notes(ctx, actionsKind)
	if err != nil {
		return nil, fmt.Errorf("read who did what: %w", err)
	}
	all := []Action{}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(notes))) {
		var a Action
		if json.Unmarshal(notes[name], &a) == nil && a.Schema == schema {
			all = append(all, a)
		}
	}
	return all, nil
}
