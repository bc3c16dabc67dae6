package config

import (
	"slices"
	"testing"
)

func TestPerNodeAccounts_AreRejectedOnlyByConfigCheck(t *testing.T) {
	for block, want := range map[string]string{
		"{replication: {user: other}}":          "nodes[1].server.replication.user",
		"{replication: {password_file: other}}": "nodes[1].server.replication.password_file",
		"{probe: {user: other}}":                "nodes[1].server.probe.user",
		"{probe: {password_file: other}}":       "nodes[1].server.probe.password_file",
		"{replication: {tls: true, ca: ca}}":    "",
	} {
		c, found := Parse("baton.yaml", []byte(`
node: db1
cluster: shop
tls: {ca: ca, cert: cert, key: key}
server: {password_file: a, replication: {password_file: r}, probe: {password_file: p}}
nodes:
  - {name: db1, address: 10.0.0.1}
  - {name: db2, address: 10.0.0.2, server: `+block+`}
  - {name: db3, address: 10.0.0.3}
`))
		got := []string{""}
		for _, f := range found.WithStrictSeverity().Errors() {
			got = append(slices.DeleteFunc(got, func(key string) bool { return key == "" }), f.Key)
		}
		if c == nil || !slices.Equal(got, []string{want}) {
			t.Errorf("%s: starts: %t; got %q, want an error at %q", block, c != nil, found, want)
		}
	}
}
