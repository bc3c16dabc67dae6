package clustertest

import (
	"slices"
	"testing"
)

func TestDatabaseWords_FindsDatabaseTermsInProseButNotInIdentifiers(t *testing.T) {
	for text, want := range map[string][]string{
		"The Primary's server is read-only; no data loss.":                 {"data loss", "primary", "read-only", "server"},
		"replication: 3 GTIDs, semi-sync":                                  {"gtids", "replication", "semi-sync"},
		"db1 是主库":                                                          {"主库"},
		"primary-resigned, server.port, /primary, --server, baton_primary": nil,
	} {
		if got := DatabaseWords(text); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
