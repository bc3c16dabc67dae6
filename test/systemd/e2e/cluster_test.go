//go:build lab

package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/lab"
)

// nodes are the three data nodes of every test cluster.
var nodes = []string{"db1", "db2", "db3"}

// forEachNode calls do for all nodes in parallel, and fails the test on an error.
func forEachNode(t *testing.T, do func(node string) error) {
	t.Helper()
	forEachHost(t, nodes, do)
}

// forEachHost is like forEachNode, for the given hosts.
func forEachHost(t *testing.T, hosts []string, do func(host string) error) {
	t.Helper()
	if err := lab.ForEachParallel(hosts, do); err != nil {
		t.Fatal(err)
	}
}
