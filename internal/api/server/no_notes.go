package server

import (
	"context"
	"errors"
)

var errNoSharedStorage = errors.New("this agent has no shared storage for tokens, acknowledgements and scheduled operations")

// noopSharedStorage implements auth.DocumentStore for a server without shared storage. It is always
// empty and refuses every write.
type noopSharedStorage struct{}

func (noopSharedStorage) ListDocuments(context.Context, string) (map[string][]byte, error) {
	return nil, nil
}
func (noopSharedStorage) PutDocument(context.Context, string, string, []byte, int) error {
	return errNoSharedStorage
}
func (noopSharedStorage) DeleteDocumentIfPresent(context.Context, string, string) error {
	return errNoSharedStorage
}
func (noopSharedStorage) DeleteDocument(context.Context, string, string) error { return nil }
