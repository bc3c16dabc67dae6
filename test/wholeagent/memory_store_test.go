package wholeagent

import (
	"testing"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/storetest"
)

func TestMemoryStore_PassesConformanceSuite(t *testing.T) {
	s := newMemoryStore()
	storetest.RunWithoutFaults(t, &storetest.Harness{Backends: []store.Backend{s, s, s}})
}
