package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/lab"
)

// The three data nodes of every cluster here.
var nodes = []string{"db1", "db2", "db3"}

// all does something on all nodes at once.
func all(t *testing.T, do func(node string) error) {
	t.Helper()
	if err := lab.ForEachParallel(nodes, do); err != nil {
		t.Fatal(err)
	}
}
