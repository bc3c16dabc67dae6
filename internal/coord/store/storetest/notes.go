package storetest

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/coord/store"
)

func testSharedDocuments(t *testing.T, r *Harness) {
	ctx := timeoutContext(t)
	s := r.newStore(t, 0, store.Options{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a", "b", "c", "b", "d"} {
		must(s.PutDocument(ctx, "actions", name, []byte("of "+name), 3))
	}
	must(s.PutDocument(ctx, "tokens", "a", nil, 0))
	must(s.DeleteDocument(ctx, "actions", "c"))
	must(s.DeleteDocument(ctx, "actions", "missing"))
	must(s.PutDocument(ctx, "planned", "x", []byte("once"), 0))
	must(s.DeleteDocumentIfPresent(ctx, "planned", "x"))
	if err := r.newStore(t, 1, store.Options{}).DeleteDocumentIfPresent(ctx, "planned", "x"); !errors.Is(err, store.ErrConflict) {
		t.Errorf("claiming a shared document twice: got %v, want ErrConflict", err)
	}

	got, err := r.newStore(t, 1, store.Options{}).ListDocuments(ctx, "actions")
	must(err)
	want := map[string][]byte{"b": []byte("of b"), "d": []byte("of d")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("unexpected shared documents (-want +got):\n%s", diff)
	}

	must(s.CreateDocument(ctx, "settings", "1", []byte("first"), 0))
	if err := r.newStore(t, 1, store.Options{}).CreateDocument(ctx, "settings", "1", []byte("second"), 0); !errors.Is(err, store.ErrConflict) {
		t.Errorf("adding an existing shared document: got %v, want ErrConflict", err)
	}
	there, at, err := s.ListDocumentsWithRevision(ctx, "settings")
	must(err)
	if string(there["1"]) != "first" {
		t.Errorf("the shared document contains %q, want the first value", there["1"])
	}
	changed := make(chan error, 1)
	go func() { changed <- s.WaitForDocumentChange(ctx, "settings", at) }()
	must(s.PutDocument(ctx, "tokens", "b", nil, 0)) // a document of another kind must not end the wait
	must(s.CreateDocument(ctx, "settings", "2", nil, 0))
	must(<-changed)
	must(s.WaitForDocumentChange(ctx, "settings", at)) // returns immediately, because a document has already changed
}
