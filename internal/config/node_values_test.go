package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAdaptToNode_ReplacesOnlyTheNodesOwnValues(t *testing.T) {
	db1 := Node{Name: "db1", Address: netip.MustParseAddr("10.0.0.11")}
	c := &Config{Node: "db1", Nodes: []Node{db1}, Addresses: []Address{{Address: netip.MustParseAddr("10.0.0.50")}}}
	for name, tt := range map[string]struct{ address, text, want, note string }{
		"own address": {"10.0.0.14", `http: {listen: [10.0.0.11:7482, 127.0.0.1:1, 0.0.0.0:2, 10.0.0.50:3]}`,
			`http: {listen: ["10.0.0.14:7482", '127.0.0.1:1', '0.0.0.0:2', '10.0.0.50:3']}`, ""},
		"second interface": {"10.0.0.14", `dns: {listen: ["10.0.0.11:53", "192.168.0.11:53"]}`, `dns: {listen: ["10.0.0.14:53"]}`, "check dns.listen"},
		"IPv6":             {"fd00::14", `http: {listen: ["10.0.0.11:7482"]}`, `http: {listen: ["[fd00::14]:7482"]}`, ""},
		"login URL": {"10.0.0.14", `http: {login: {url: "https://db1.example.com:7482"}}`, `http: {login: {url: "https://db4.example.com:7482"}}`,
			"check http.login.url"},
		"shared login URL": {"10.0.0.14", `http: {login: {url: "https://db10.example.com"}}`, `http: {login: {url: "https://db10.example.com"}}`, ""},
		"certificate":      {"10.0.0.14", `tls: {cert: db1/db1.crt, key: node.key}`, `tls: {cert: "db1/db4.crt", key: node.key}`, ""},
		"BGP": {"10.0.0.14", `endpoints: [{bgp: {router_id: 1.1.1.1, neighbors: [{address: 10.0.0.1, local_address: 10.0.0.11}]}}]`,
			`endpoints: [{bgp: {router_id: "10.0.0.14", neighbors: [{address: 10.0.0.1, local_address: "10.0.0.14"}]}}]`, ""},
		"unknown next hop": {"10.0.0.14", `endpoints: [{bgp: {next_hops: ["fd00::11"]}}]`, `endpoints: [{bgp: {next_hops: ["fd00::11"]}}]`,
			"check endpoints[].bgp.next_hops"},
		"alias": {"10.0.0.14", `{nodes: [{address: &own 10.0.0.11}], endpoints: [{bgp: {router_id: *own}}]}`,
			`{nodes: [{address: &own 10.0.0.11}], endpoints: [{bgp: {router_id: "10.0.0.14"}}]}`, ""},
		"etcd on the same host": {"10.0.0.14", `store: {endpoints: ["https://10.0.0.11:2379"]}`, `store: {endpoints: ["https://10.0.0.11:2379"]}`, ""},
	} {
		got, notes, err := c.AdaptToNode(tt.text, Node{Name: "db4", Address: netip.MustParseAddr(tt.address)})
		if err != nil || strings.TrimSpace(got) != tt.want {
			t.Errorf("%s: got %s (%v), want %s", name, got, err, tt.want)
		}
		if all := strings.Join(notes, "\n"); !strings.Contains(all, tt.note) || tt.note == "" && all != "" {
			t.Errorf("%s: got the notes %q, want %q", name, all, tt.note)
		}
	}
}

func TestNodeSpecificKeys_ExistAndMayDifferBetweenNodes(t *testing.T) {
	table := sharedKeyTable()
	for path := range nodeSpecificKeys {
		if key, exists := table[path]; !exists || key.SameOnAllNodes {
			t.Errorf("%s is not a key that may differ between nodes", path)
		}
	}
}
