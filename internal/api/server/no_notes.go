package server

import (
	"context"
	"errors"
)

var errNoSharedStorage = errors.New("this agent has no shared storage for tokens, acknowledgements and scheduled operations")

// noSharedStorage implements auth.ListDocuments for a server without shared storage. It is always
// empty and refuses every write.
type noSharedStorage struct{}

func (noSharedStorage) ListDocuments(context.Context, string) (map[string][]byte, error) {
	return nil, nil
}
func (noSharedStorage) PutDocument(context.Context, string, string, []byte, int) error {
	return errNoSharedStorage
}
func (noSharedStorage) DeleteDocumentIfPresent(context.Context, string, string) error {
	return errNoSharedStorage
}
func (noSharedStorage) DeleteDocument(context.Context, string, string) error { return nil }
