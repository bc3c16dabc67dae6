package server

import (
	"context"
	"errors"
)

var errNoNotes = errors.New("this agent has no shared storage for tokens, acknowledgements and scheduled operations")

// noNotes is the auth.SharedNotes of a server without shared storage. It is always empty and
// refuses every write.
type noNotes struct{}

func (noNotes) SharedNotes(context.Context, string) (map[string][]byte, error) { return nil, nil }
func (noNotes) PutNote(context.Context, string, string, []byte, int) error     { return errNoNotes }
func (noNotes) ClaimNote(context.Context, string, string) error                { return errNoNotes }
func (noNotes) DeleteNote(context.Context, string, string) error               { return nil }
