package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParse_ReportsAllProblemsAtOnce(t *testing.T) {
	content, err := os.ReadFile("testdata/wrong.yaml")
	if err != nil {
		t.Fatal(err)
	}
	cfg, found := Parse("baton.yaml", content)
	if cfg != nil {
		t.Error("Parse returned a configuration for an invalid file")
	}
	compareGolden(t, "testdata/wrong.golden", found.String()+"\n")
	if strings.Contains(found.String(), "hunter2") {
		t.Error("a password was shown")
	}
}

// validConfig is a valid file to which test cases add keys.
const validConfig = `node: db1
cluster: shop
nodes:
  - {name: db1, address: 10.77.0.11, site: a}
  - {name: db2, address: 10.77.0.12, site: b}
  - {name: w1, role: witness, address: 10.77.0.20}
server: &server
  password_file: agent.password
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
`

// Each case makes one change to a valid file: it replaces or appends some text.
func TestParse_ReportsFindingForEachInvalidSetting(t *testing.T) {
	for name, tt := range map[string]struct {
		replace, by string
		want        []string
	}{
		"a role is misspelt": {"role: witness", "role: withness",
			[]string{"baton.yaml:6: nodes[2].role: \"withness\" is not a valid role; use data or witness"}},
		"missing unit": {"", "timing: {lease: 750}",
			[]string{"baton.yaml:11: timing.lease: 750 needs a unit; use 750ms"}},
		"missing unit with two candidates": {"", "timing: {drain: 20}",
			[]string{"baton.yaml:11: timing.drain: 20 needs a unit; use 20ms or 20s"}},
		"a unit is spelled out": {"", "timing: {drain: 20 seconds}",
			[]string{"baton.yaml:11: timing.drain: \"20 seconds\" is not a valid duration; use 20s"}},
		"a duration is out of bounds": {"", "timing: {lease: 10m}",
			[]string{"baton.yaml:11: timing.lease: 10m is too large; use a value from 100ms to 5m"}},
		"speed without /s": {"", "rejoin: {rate: 50MiB}",
			[]string{"baton.yaml:11: rejoin.rate: \"50MiB\" is not a valid speed; use a whole number with a unit (KiB/s, MiB/s or GiB/s), such as 50MiB/s"}},
		"a size has no unit": {"", "rejoin: {keep_log: 1000}",
			[]string{"baton.yaml:11: rejoin.keep_log: \"1000\" is not a valid size; use a whole number with a unit (KiB, MiB or GiB), such as 256MiB"}},
		"size overflows": {"", "rejoin: {keep_log: 9000000000TiB}",
			[]string{"baton.yaml:11: rejoin.keep_log: \"9000000000TiB\" is not a valid size; use a whole number with a unit (KiB, MiB or GiB), such as 256MiB"}},
		"a size is out of bounds": {"", "rejoin: {keep_log: 2TiB}",
			[]string{"baton.yaml:11: rejoin.keep_log: 2TiB is too large; use a value from 0 to 1TiB"}},
		"invalid integer": {"password_file: agent", "port: \"33O7\"\n  password_file: agent",
			[]string{"baton.yaml:8: server.port: \"33O7\" is not an integer; use an integer such as 3306"}},
		"a number is out of bounds": {"password_file: agent", "port: 70000\n  password_file: agent",
			[]string{"baton.yaml:8: server.port: 70000 is too large; use a value from 1 to 65535"}},
		"a key is misspelt": {"", "timing: {lese: 1s}",
			[]string{"baton.yaml:11: timing.lese: unknown key; did you mean timing.lease?"}},
		"a key is in the wrong block": {"", "lease: 1s",
			[]string{"baton.yaml:11: lease: unknown key; did you mean timing.lease?"}},
		"unknown key without a suggestion": {"", "log: {colour: blue}",
			[]string{"baton.yaml:11: log.colour: unknown key; remove it; the valid keys of log are level, format"}},
		"duplicate key": {"", "mode: active\nmode: observe",
			[]string{"baton.yaml:12: mode: duplicate key, first set on line 11; keep only one of them"}},
		"single letter as a boolean": {"", "realtime: y",
			[]string{"baton.yaml:11: realtime: \"y\" is neither true nor false; use true"}},
		"percentage as a ratio": {"", "timing: {drift: 1%}",
			[]string{"baton.yaml:11: timing.drift: \"1%\" is not a valid ratio; use 0.01"}},
		"Prometheus check without a limit": {"", "health: {prometheus: [{name: a, url: 'http://h', query: up}]}",
			[]string{"baton.yaml:11: health.prometheus[0]: check a must have exactly one limit; set either above or below"}},
		"Prometheus check with two limits": {"",
			"health: {prometheus: [{name: a, url: 'http://h', query: up, above: '1', below: '2'}]}",
			[]string{"baton.yaml:11: health.prometheus[0]: check a must have exactly one limit; set either above or below"}},
		"non-numeric limit": {"", "health: {prometheus: [{name: a, url: 'http://h', query: up, below: much}]}",
			[]string{"baton.yaml:11: health.prometheus[0].below: \"much\" is not a valid limit; use a non-zero number, such as 0.5"}},
		"duplicate check name": {"", "health: {prometheus: [{name: cpu, url: 'http://h', query: up, above: 0.5}]}",
			[]string{"baton.yaml:11: health.prometheus[0].name: another check is already named cpu; choose another name"}},
		"invalid Prometheus URL": {"", "health: {prometheus: [{name: a, url: here, query: up, above: 2}]}",
			[]string{"baton.yaml:11: health.prometheus[0].url: \"here\" is not a valid HTTP URL; use a value such as http://10.0.0.9:9090"}},
		"string instead of a list": {"", "sites: a b",
			[]string{"baton.yaml:11: sites: must be a list; use list syntax: [a, b]"}},
		"string instead of a mapping": {"", "timing: fast",
			[]string{"baton.yaml:11: timing: must be a mapping; its valid keys are: lease, renew, pace, call, drift, margin, beat, hang, drain, handoff, max_block, catch_up, promote_stall, obstacle, backup, ack_leave, promise_wait"}},
		"host name instead of an address": {"10.77.0.12", "db2.example.org",
			[]string{"baton.yaml:5: nodes[1].address: \"db2.example.org\" is not an IP address; use an address such as 10.77.0.11 or \"fd77::11\", not a host name"}},
		"an address has a prefix length": {"10.77.0.12", "10.77.0.12/24",
			[]string{"baton.yaml:5: nodes[1].address: \"10.77.0.12/24\" has a prefix length; use only the address: 10.77.0.12"}},

		"node is not in the node list": {"node: db1", "node: bd1",
			[]string{"baton.yaml:1: node: \"bd1\" is not listed in nodes:; did you mean db1?"}},
		"node key is missing": {"node: db1\n", "",
			[]string{"baton.yaml: node: is missing; specify which entry of nodes: this file is for"}},
		"invalid cluster name": {"cluster: shop", "cluster: Shop.1",
			[]string{"baton.yaml:2: cluster: \"Shop.1\" is not a valid cluster name; use at most 32 lower-case letters, digits and dashes"}},
		"two voters": {"  - {name: w1, role: witness, address: 10.77.0.20}\n", "",
			[]string{"baton.yaml:3: nodes: two voters have no quorum when one is lost; choose one of three options (docs/start/two-hosts.md): (1) a witness on any third machine: - {name: w1, role: witness, address: …}; (2) an external etcd: store.endpoints; (3) a witness on one of the two hosts: - {name: witness, role: witness, host: …}"}},
		"one server and two witnesses": {"{name: db2, ", "{name: db2, role: witness, ",
			[]string{"baton.yaml:3: nodes: only 1 of 3 nodes have a database server, so no failover is possible; set role: data on at least two of them"}},
		"an even number of voters": {"server: &server",
			"  - {name: w2, role: witness, address: 10.77.0.21, site: c}\nserver: &server",
			[]string{"baton.yaml:3: warning: nodes: 4 voters survive no more losses than 3 would; add a witness, or remove a node"}},
		"a witness with a server": {"{name: w1, role: witness, ",
			"{name: w1, role: witness, server: {port: 3307}, prefer: 1, never: true, ",
			[]string{
				"baton.yaml:6: nodes[2].server: a witness has no database server; remove this key, or set role: data",
				"baton.yaml:6: nodes[2].prefer: a witness has no database server; remove this key, or set role: data",
				"baton.yaml:6: nodes[2].never: a witness has no database server; remove this key, or set role: data",
			}},
		"duplicate node name": {"name: db2", "name: db1",
			[]string{"baton.yaml:5: nodes[1].name: db1 already appears on line 4; give each node a unique name"}},
		"duplicate node address in another notation": {"address: 10.77.0.12", "address: \"::ffff:10.77.0.11\"",
			[]string{"baton.yaml:5: nodes[1].address: 10.77.0.11 already appears on line 4; use a different address for each node"}},
		"never on all data nodes": {"site: ", "never: true, site: ",
			[]string{"baton.yaml:3: nodes: every data node has never: true, so no node can become primary; remove never: true from at least two of them"}},
		"never, on all but one": {"site: b", "site: b, never: true",
			[]string{"baton.yaml:3: warning: nodes: all data nodes except db1 have never: true, so no node can take over from it; remove never: true from another node"}},
		"site is not listed in sites": {"", "sites: [a, bb]",
			[]string{
				"baton.yaml:5: nodes[1].site: \"b\" is not listed in sites:; add it to sites:, or use a or bb",
				"baton.yaml:11: warning: sites[1]: no node is in site \"bb\"; remove it, or assign a node to it with site: bb",
			}},

		"HTTP listens on a host name": {"", "http: {listen: [db1:7482]}",
			[]string{"baton.yaml:11: http.listen[0]: \"db1:7482\" is not an IP address with a port; use a value such as 10.77.0.11:7482, \"[fd77::11]:7482\", or 0.0.0.0:7482 for all addresses of this host"}},
		"duplicate HTTP address": {"", `http: {listen: ["10.77.0.11:7482", "10.77.0.11:7482"]}`,
			[]string{"baton.yaml:11: http.listen[1]: 10.77.0.11:7482 already appears on line 11; list each address only once"}},
		"HTTP port conflicts": {"", `http: {listen: ["0.0.0.0:7480", "0.0.0.0:7481", "0.0.0.0:3306"]}`,
			[]string{
				`baton.yaml:11: http.listen[0]: the embedded store uses port 7480; choose another port, or change store.peer_port`,
				"baton.yaml:11: http.listen[1]: the peer link uses port 7481; choose another port, or change peer.port",
				"baton.yaml:11: http.listen[2]: the database server uses port 3306; choose another port, or change server.port",
			}},
		"HTTP certificate without a key": {"", `http: {listen: ["0.0.0.0:7482"], tls: {cert: c}}`,
			[]string{"baton.yaml:11: http.tls: a certificate and its key must be set together; set both http.tls.cert and http.tls.key, or neither"}},
		"HTTP client CA without a server certificate": {"", `http: {listen: ["0.0.0.0:7482"], tls: {ca: c}}`,
			[]string{"baton.yaml:11: http.tls.ca: client certificates require a server certificate; also set http.tls.cert and http.tls.key"}},
		"HTTP TLS without a listener": {"", `http: {tls: {cert: c, key: k}}`,
			[]string{"baton.yaml:11: http.tls: has no effect without a listener; add http.listen, or remove http.tls"}},
		"nodes on an endpoint that the primary manages": {"",
			"endpoints: [{name: app, nodes: [w1], etcd: {endpoints: ['https://10.0.0.1:2379'], key: /k}}]",
			[]string{"baton.yaml:11: endpoints[0].nodes: etcd is always managed by the primary; remove this key: it applies only to per-node endpoints"}},

		"an election of less than five heartbeats": {"", "store: {heartbeat: 100ms, election: 400ms}",
			[]string{"baton.yaml:11: store.election: 400ms is less than five heartbeats of 100ms; use at least 500ms, or a shorter heartbeat"}},
		"an election that outlasts the lease": {"", "store: {election: 5s}",
			[]string{"baton.yaml:11: warning: store.election: if the store's leader fails, an election of up to 10s can take longer than the lease of 2s; use at most 625ms, or a lease of at least 10.75s"}},
		"an election that outlasts the lease in the store, which lasts for timing.pace": {"", "store: {election: 5s}\ntiming: {pace: 4s}",
			[]string{"baton.yaml:11: warning: store.election: if the store's leader fails, an election of up to 10s can take longer than the lease of 4s; use at most 1.5s, or a lease of at least 11s"}},
		"both an embedded and an external store": {"", "store: {peer_port: 7480, endpoints: [https://10.0.0.1:2379]}",
			[]string{"baton.yaml:11: store.peer_port: applies only to the embedded store, but store.endpoints selects an external one; remove it, or remove store.endpoints"}},
		"a password in an endpoint": {"", "store: {endpoints: [\"https://root:hunter2@10.0.0.1:2379\"]}",
			[]string{"baton.yaml:11: store.endpoints[0]: a password in the URL would be visible to all users; remove it, and use store.user and store.password_file"}},
		"unencrypted external store": {"", "store: {endpoints: [\"http://10.0.0.1:2379\"]}",
			[]string{"baton.yaml:11: warning: store.endpoints[0]: traffic to 10.0.0.1:2379 is not encrypted and can be read or modified in transit; use https:// and store.tls"}},
		"a user without a password": {"", "store: {endpoints: [https://10.0.0.1:2379], user: baton}",
			[]string{"baton.yaml:11: store.user: a user and a password must be set together; set both store.user and store.password_file, or neither"}},
		"a user of a store that is not external": {"", "store: {user: baton, password_file: etcd.password}",
			[]string{
				"baton.yaml:11: store.user: applies only to an external store, but store.endpoints is empty; add store.endpoints, or remove this key",
				"baton.yaml:11: store.password_file: applies only to an external store, but store.endpoints is empty; add store.endpoints, or remove this key",
			}},
		"a certificate without its key": {"", "store: {endpoints: [https://10.0.0.1:2379], tls: {ca: a, cert: b}}",
			[]string{"baton.yaml:11: store.tls: a certificate and its key must be set together; set both store.tls.cert and store.tls.key, or neither"}},
		"certificates for a store that is not external": {"", "store: {tls: {ca: a}}",
			[]string{"baton.yaml:11: store.tls.ca: applies only to an external store, but store.endpoints is empty; add store.endpoints, or use tls: for the embedded store"}},

		"renewal interval too long": {"", "timing: {renew: 700ms}",
			[]string{"baton.yaml:11: timing.renew: 700ms is more than a third of the lease of 2s, so the lease would expire after one lost renewal; use at most 666ms"}},
		"call timeout too long": {"", "timing: {call: 600ms}",
			[]string{
				"baton.yaml: warning: store.election: if the store's leader fails, an election of up to 1s can take longer than the lease of 2s; use at most 450ms, or a lease of at least 2.1s",
				"baton.yaml:11: timing.call: 600ms is more than a quarter of the lease of 2s, so the lease would expire after one slow call; use at most 500ms",
			}},
		"margin uses the whole lease": {"", "timing: {margin: 1250ms}",
			[]string{"baton.yaml:11: timing.margin: 1.25s is too large for the lease of 2s: the gate would close between two renewals; use less than 1.25s"}},
		"margin uses most of the lease": {"", "timing: {margin: 1100ms}",
			[]string{"baton.yaml:11: warning: timing.margin: 1.1s leaves only 150ms of the lease of 2s for a late renewal; use a smaller margin, or a longer lease"}},
		"a handoff shorter than its drain": {"", "timing: {drain: 30s, handoff: 30s}",
			[]string{"baton.yaml:11: timing.handoff: 30s is not longer than drain (30s); use more than 30s, such as 1m2s"}},
		"max_block is not less than handoff": {"", "timing: {max_block: 30s, handoff: 30s}",
			[]string{`baton.yaml:11: warning: timing.max_block: 30s is not less than timing.handoff, 30s, after which a switchover is rolled back; use a smaller value, or a longer timing.handoff`}},
		"ack_leave shorter than the lease": {"", "timing: {ack_leave: 1s}",
			[]string{"baton.yaml:11: timing.ack_leave: 1s is less than the lease, so replicas would leave the ack set after every short interruption; use at least 2s"}},
		"promote_stall shorter than the lease": {"", "timing: {promote_stall: 1s}",
			[]string{"baton.yaml:11: timing.promote_stall: 1s is less than the lease, so a candidate would be abandoned before it could acquire the lease; use at least 2s"}},
		"hang shorter than two probe intervals": {"", "timing: {hang: 400ms}",
			[]string{
				"baton.yaml:11: timing.hang: 400ms is less than two probe intervals of a suspect server (250ms each); use at least 500ms",
				"baton.yaml: warning: detection.normal: detecting a frozen server can take up to 1.3s, which is longer than timing.hang (400ms); use at most 100ms",
			}},
		"suspect interval longer than normal": {"", "detection: {suspect: 2s}",
			[]string{
				"baton.yaml:11: detection.suspect: 2s is more than normal (1s), but a suspect server must be probed more often; use at most 1s",
				"baton.yaml: timing.hang: 3s is less than two probe intervals of a suspect server (2s each); use at least 4s",
			}},
		"probe timeout longer than hang": {"", "detection: {timeout: {server: 4s}}",
			[]string{"baton.yaml:11: detection.timeout.server: 4s is more than timing.hang (3s), after which the server is already considered hung; use at most 3s"}},
		"defaults that do not fit a short lease": {"", "timing: {lease: 100ms, renew: 20ms, call: 20ms}",
			[]string{
				"baton.yaml: warning: store.election: if the store's leader fails, an election of up to 1s can take longer than the lease of 100ms; use at most 30ms, or a lease of at least 1.04s",
				"baton.yaml:11: warning: timing.margin: 50ms leaves only 10ms of the lease of 100ms for a late renewal; use a smaller margin, or a longer lease",
			}},

		"a site with half of the nodes": {"  - {name: w1, role: witness, address: 10.77.0.20}",
			"  - {name: db3, address: 10.77.0.13, site: a}\n  - {name: db4, address: 10.77.0.14, site: b}",
			[]string{
				"baton.yaml:3: warning: nodes: 4 voters survive no more losses than 3 would; add a witness, or remove a node",
				"baton.yaml:3: warning: nodes: if site a is lost, only 2 of 4 nodes remain, which is not a quorum, and all writes stop until an operator runs `baton recover --lost-site a`; to keep a quorum, add a witness in a third location: - {name: w1, role: witness, site: …, address: …}",
				"baton.yaml:3: warning: nodes: if site b is lost, only 2 of 4 nodes remain, which is not a quorum, and all writes stop until an operator runs `baton recover --lost-site b`; to keep a quorum, add a witness in a third location: - {name: w1, role: witness, site: …, address: …}",
			}},
		"a site with most of the nodes": {"address: 10.77.0.20", "address: 10.77.0.20, site: a",
			[]string{"baton.yaml:3: warning: nodes: if site a is lost, only 1 of 3 nodes remain, which is not a quorum, and all writes stop until an operator runs `baton recover --lost-site a`; to keep a quorum, add a witness in site b and one in a third location: - {name: w1, role: witness, site: …, address: …}"}},
		"a site with most of the nodes and an external store": {"address: 10.77.0.20}",
			"address: 10.77.0.20, site: a}\nstore: {endpoints: [https://10.0.0.1:2379]}",
			[]string{"baton.yaml:3: warning: nodes: if site a is lost, only 1 of 3 nodes remain, which is not a quorum, and a primary in that site is not replaced until an operator runs `baton recover --lost-site a`; to keep a quorum, add a witness in site b and one in a third location: - {name: w1, role: witness, site: …, address: …}"}},
		"one site with servers": {"site: b", "site: a",
			[]string{
				"baton.yaml:3: warning: nodes: only site a has nodes that can become primary, so no failover is possible if it is lost; add a data node in another site",
				"baton.yaml:3: warning: nodes: if site a is lost, only 1 of 3 nodes remain, which is not a quorum, and all writes stop; to keep a quorum, add a witness in the default site (nodes without site:) and one in a third location: - {name: w1, role: witness, site: …, address: …}",
			}},
		"across_sites in async mode": {"", "durability: {mode: async, across_sites: true}",
			[]string{"baton.yaml:11: warning: durability.across_sites: has no effect in async mode; remove it, or use mode: lossless"}},

		"more acknowledgements than MariaDB supports": {"", "durability: {acks: 2}",
			[]string{"baton.yaml:11: durability.acks: MariaDB can wait for only one replica, not 2; set acks: 1"}},
		"more acknowledgements than replicas": {"password_file: agent", "flavor: mysql\n  password_file: agent",
			nil},
		"waiting for the only replica": {"", "durability: {alone: wait}",
			[]string{"baton.yaml:11: warning: durability.alone: with only one replica, all commits block while that replica is unavailable; use continue, or add a data node"}},
		"acks in async mode": {"", "durability: {mode: async, acks: 1}",
			[]string{"baton.yaml:11: warning: durability.acks: has no effect in async mode; remove it, or use mode: lossless"}},

		"VIP is a node address": {"", "addresses: [{address: 10.77.0.12, interface: eth0}]",
			[]string{"baton.yaml:11: addresses[0].address: 10.77.0.12 is db2's own address; use a free address in the same network, because a VIP moves between hosts"}},
		"VIP without an interface": {"", "addresses: [{address: 10.77.0.50}]",
			[]string{"baton.yaml:11: addresses[0].interface: is missing; specify the interface that binds the VIP, such as interface: eth0"}},
		"duplicate VIP": {"", "addresses: [{address: 10.77.0.50, interface: eth0}, {address: 10.77.0.50, interface: eth1}]",
			[]string{"baton.yaml:11: addresses[1].address: 10.77.0.50 already appears on line 11; list each address only once"}},
		"VIP on loopback": {"", "addresses: [{address: 10.77.0.50, interface: lo}]",
			[]string{"baton.yaml:11: warning: addresses[0].interface: an address on lo is unreachable from other hosts unless it is announced to routers; add a bgp, frr or route endpoint, or announce it yourself, but only while this host holds it"}},
		"an address on loopback that FRR announces": {"",
			"addresses: [{address: 10.99.0.50, interface: lo}]\nendpoints: [{name: bgp, frr: {neighbors: [10.77.0.1], route_map: SERVICE}}]", nil},
		"routes on a witness": {"",
			"addresses: [{address: 10.99.0.50, interface: lo}]\nendpoints: [{name: r, nodes: [w1], route: {ways: [{node: db1, gateway: 10.78.0.11, weight: 3}, {node: db1, gateway: 10.79.0.11, metric: 200}]}}]", nil},
		"invalid routes": {"", "addresses: [{address: 10.99.0.50, interface: lo}, {address: \"fd99::50\", interface: lo}]\nendpoints: [{name: r, nodes: [db1], route: {ways: [{node: w1, gateway: 10.78.0.11}, {node: db1, gateway: \"fd77::11\"}, {node: db1, gateway: \"fd77::11\", weight: 300}]}}]",
			[]string{
				"baton.yaml:12: endpoints[0].route.ways: there is no path to db1 for 10.99.0.50; add one: {node: db1, gateway: …}, with a gateway of the same address family",
				"baton.yaml:12: endpoints[0].route.ways: there is no path to db2 for fd99::50; add one: {node: db2, gateway: …}, with a gateway of the same address family",
				"baton.yaml:12: endpoints[0].route.ways[0].node: \"w1\" is not a data node; specify the data node that this path reaches",
				"baton.yaml:12: endpoints[0].route.ways[2].weight: 300 is too large; use a value from 1 to 256",
				"baton.yaml:12: endpoints[0].route.ways[2]: db1 via fd77::11 with metric 100 already appears on line 12; list each path only once",
				"baton.yaml:12: endpoints[0].route: is only for hosts without a database server; list the witnesses whose hosts get the routes, such as nodes: [w1]",
			}},
		"an address on loopback that the agent announces": {"",
			"addresses: [{address: 10.99.0.50, interface: lo}, {address: \"fd99::50\", interface: lo}]\nendpoints: [{name: bgp, bgp: {as: 65001, next_hops: [\"fd77::11\"], communities: [\"65001:50\", \"4200000000:1:2\"], local_pref: 200, neighbors: [{address: 10.77.0.1, as: 65000, bfd: 50ms}, {address: 10.77.0.2, as: 65001, hops: 2, ttl_security: true}]}}]", nil},
		"BGP speaker without VIPs or neighbors": {"",
			"endpoints: [{name: bgp, bgp: {}}, {name: again, bgp: {as: 65001, neighbors: [{address: 10.77.0.1, as: 65000}]}}]",
			[]string{
				"baton.yaml:11: endpoints[0].bgp.as: is missing; specify the AS number of the data nodes, such as 65001",
				"baton.yaml:11: endpoints[0].bgp.neighbors: is missing; list the routers, such as {address: 10.77.0.1, as: 65000}",
				"baton.yaml:11: endpoints[0].bgp: announces the VIPs on lo, but no such VIP is configured; add one to addresses:, such as {address: 10.99.0.50, interface: lo}",
				"baton.yaml:11: endpoints[1].bgp: a host can have only one BGP speaker, and endpoints[0].bgp already defines it; add the neighbours there",
				"baton.yaml:11: endpoints[1].bgp: announces the VIPs on lo, but no such VIP is configured; add one to addresses:, such as {address: 10.99.0.50, interface: lo}",
			}},
		"valid BGP next hop after two invalid ones": {"",
			`addresses: [{address: 10.99.0.50, interface: lo}]
endpoints: [{name: bgp, bgp: {as: 65001, next_hops: [here, there, 10.77.0.11], neighbors: [{address: 10.77.0.1, as: 65000}]}}]`,
			[]string{
				"baton.yaml:12: endpoints[0].bgp.next_hops[0]: \"here\" is not an IP address; use an address of this host, such as 10.77.0.11",
				"baton.yaml:12: endpoints[0].bgp.next_hops[1]: \"there\" is not an IP address; use an address of this host, such as 10.77.0.11",
			}},
		"BGP speaker with invalid values": {"",
			"addresses: [{address: 10.99.0.50, interface: lo}, {address: \"fd99::50\", interface: lo}]\nendpoints: [{name: bgp, bgp: {as: 65001, router_id: \"fd77::11\", next_hops: [10.77.0.11, 10.77.0.12, here], communities: [\"65536:1\", no-export], local_pref: 200, neighbors: [{address: 10.77.0.1, as: 65000, bfd: 1ms, hold_time: 3500ms}, {address: 10.77.0.1, as: 65000, bfd: 50ms, hops: 1, local_address: \"fd77::11\"}]}}]",
			[]string{
				"baton.yaml:12: endpoints[0].bgp.router_id: fd77::11 is not a valid router ID; use the form of an IPv4 address, with a different value on every node",
				"baton.yaml:12: endpoints[0].bgp.next_hops[1]: 10.77.0.12 is the second next hop of its address family; specify at most one for each family",
				"baton.yaml:12: endpoints[0].bgp.next_hops[2]: \"here\" is not an IP address; use an address of this host, such as 10.77.0.11",
				"baton.yaml:12: endpoints[0].bgp.communities[0]: \"65536:1\" is not a valid BGP community; use a value such as 65001:50, or 65001:1:2 for a large community",
				"baton.yaml:12: endpoints[0].bgp.communities[1]: \"no-export\" is not a valid BGP community; use a value such as 65001:50, or 65001:1:2 for a large community",
				"baton.yaml:12: endpoints[0].bgp.local_pref: is sent only to neighbours in the same AS, and no such neighbour is configured; remove it; routers in another AS use the communities and the metric",
				"baton.yaml:12: endpoints[0].bgp.neighbors[0].bfd: 1ms is too short for a host to send packets reliably; use at least 10ms; 50ms is recommended if the agent runs with real-time priority",
				"baton.yaml:12: endpoints[0].bgp.neighbors[0].hold_time: 3.5s is not a whole number of seconds; use whole seconds",
				"baton.yaml:12: endpoints[0].bgp.neighbors[1].address: 10.77.0.1 already appears on line 12; list each router only once",
				"baton.yaml:12: endpoints[0].bgp.neighbors[1].bfd: BFD supports only a single hop, but hops: allows more; remove one of them",
				"baton.yaml:12: endpoints[0].bgp.neighbors[1].local_address: fd77::11 and 10.77.0.1 belong to different address families; use addresses of the same family",
				"baton.yaml:12: endpoints[0].bgp.neighbors: fd99::50 cannot be announced to any neighbour; add a neighbour with an address of that family, or add such an address of this host to next_hops:",
			}},
		"FRR with nothing to announce": {"", "endpoints: [{name: bgp, frr: {neighbors: [router1], vtysh: [vtysh -N shop], route_map: 'A B'}}]",
			[]string{
				"baton.yaml:11: endpoints[0].frr: announces the VIPs on lo, but no such VIP is configured; add one to addresses:, such as {address: 10.99.0.50, interface: lo}",
				"baton.yaml:11: endpoints[0].frr.vtysh: \"vtysh -N shop\" is a single argument with spaces, and no shell is used to split it; use [vtysh, -N, shop]",
				"baton.yaml:11: endpoints[0].frr.route_map: \"A B\" is not a valid route-map name; use the name from FRR's configuration",
				"baton.yaml:11: endpoints[0].frr.neighbors[0]: \"router1\" is not a valid router address; use the address that `show bgp summary` prints, such as 10.77.0.1",
			}},
		"loopback is tracked": {"", "detection: {track: [{interface: lo}]}",
			[]string{"baton.yaml:11: detection.track[0].interface: lo never loses its carrier; specify the interface of the client network"}},
		"loopback address as VIP": {"", "addresses: [{address: 127.0.0.2, interface: eth0}]",
			[]string{"baton.yaml:11: addresses[0].address: 127.0.0.2 cannot be used as a VIP; use a free address in the client network"}},

		"VIPs with their own MAC addresses": {"",
			"addresses: [{address: 10.77.0.50, interface: eth0, mac: auto}, {address: 10.77.0.51, interface: eth0, mac: 02:00:00:00:00:51}]", nil},
		"invalid MAC addresses": {"", `addresses: [{address: 10.77.0.50, interface: eth0, mac: own}, {address: 10.77.0.51, interface: eth0, mac: "01:00:5e:00:00:01"}, {address: 10.77.0.52, interface: eth0, mac: "00:00:5e:00:01:33"},
  {address: 10.77.0.53, interface: eth0, mac: 02:00:00:00:00:51}, {address: 10.77.0.54, interface: eth0, mac: 02-00-00-00-00-51}, {address: 10.99.0.50, interface: lo, mac: auto}]`,
			[]string{"baton.yaml:11: addresses[0].mac: \"own\" is not a valid MAC address; use auto, or an address such as 02:00:5e:10:00:01",
				"baton.yaml:11: addresses[1].mac: 01:00:5e:00:00:01 is a multicast address; use auto, or an address whose second digit is 2, 6, a or e",
				"baton.yaml:11: addresses[2].mac: 00:00:5e:00:01:33 is reserved for a hardware vendor or for VRRP; use auto, or an address whose second digit is 2, 6, a or e",
				"baton.yaml:12: addresses[4].mac: 02:00:00:00:00:51 already appears on line 12; use a different MAC address for each VIP, or auto",
				"baton.yaml:12: addresses[5].mac: lo has no MAC addresses; remove this key: clients reach this VIP through routing",
				"baton.yaml:12: warning: addresses[5].interface: an address on lo is unreachable from other hosts unless it is announced to routers; add a bgp, frr or route endpoint, or announce it yourself, but only while this host holds it"}},

		"reader VIPs": {"", "addresses: [{address: 10.77.0.50, interface: eth0}]\nreaders: {addresses: [{address: 10.77.0.60, interface: eth0, mac: auto}, {address: \"fd77::60\", interface: eth0}], max_lag: 5s, no_replica: nobody}", nil},
		"invalid reader VIPs": {"", `addresses: [{address: 10.77.0.50, interface: eth0, mac: 02:00:00:00:00:51}]
readers: {addresses: [{address: 10.77.0.50, interface: eth0}, {address: 10.77.0.12, interface: eth0, mac: 02:00:00:00:00:51}, {address: 10.99.0.60, interface: lo}], max_lag: 1ms, no_replica: none}`,
			[]string{"baton.yaml:12: readers.addresses[0].address: 10.77.0.50 already appears on line 11; list each address only once",
				"baton.yaml:12: readers.addresses[1].address: 10.77.0.12 is db2's own address; use a free address in the same network, because a VIP moves between hosts",
				"baton.yaml:12: readers.addresses[1].mac: 02:00:00:00:00:51 already appears on line 11; use a different MAC address for each VIP, or auto",
				"baton.yaml:12: readers.addresses[2].interface: reader VIPs cannot be on lo, because no endpoint announces them to routers; specify an interface of the client network",
				"baton.yaml:12: readers.max_lag: 1ms is too small; use a value from 1s to 24h",
				"baton.yaml:12: readers.no_replica: \"none\" is not a valid fallback for readers; use primary or nobody"}},

		"an account without a password": {"probe: {password_file: probe.password}", "probe: {user: watcher}",
			[]string{"baton.yaml:10: server.probe.password_file: watcher connects over the network and needs a password; store it in a file that only root can read, and specify that file here"}},
		"one account for everything": {"probe: {password", "probe: {user: baton, password",
			[]string{
				"baton.yaml:7: server.writer.user: baton can write on a read-only server, which the write probe must not be able to do; use another account, such as the probe account",
				"baton.yaml:7: warning: server.user: baton has administrative privileges and is also used for connections from other hosts; use separate accounts for replication and for probes",
			}},
		"command written as a shell string": {"password_file: agent", "start: [systemctl start mariadb]\n  password_file: agent",
			[]string{"baton.yaml:8: server.start: \"systemctl start mariadb\" is a single argument with spaces, and no shell is used to split it; use [systemctl, start, mariadb]"}},
		"the server and the store on one port": {"password_file: agent", "port: 7480\n  password_file: agent",
			[]string{"baton.yaml:8: server.port: the embedded store also uses port 7480; change this port or store.peer_port"}},
		"another flavor on one node": {"site: b", "site: b, server: {flavor: mysql}",
			[]string{"baton.yaml:5: nodes[1].server.flavor: mysql cannot replicate with mariadb, which the other nodes use; use the same flavor on all nodes"}},
		"a misspelt key in a node's own block": {"site: b", "site: b, server: {prot: 3307}",
			[]string{"baton.yaml:5: nodes[1].server.prot: unknown key; did you mean nodes[1].server.port?"}},
		"a path too long for a socket": {"", "run_dir: /run/" + strings.Repeat("x", 100),
			[]string{`baton.yaml:11: run_dir: /run/` + strings.Repeat("x",
				100) + "/shop.sock is too long for a unix socket, by 8 bytes; choose a shorter directory"}},

		"a key without a value has its default": {"", "timing:\n  lease:\nsites:\nprofile:", nil},
		"YAML anchor":                           {"", "detection: &d {normal: 1s}", nil},
	} {
		t.Run(name, func(t *testing.T) {
			text := validConfig + tt.by + "\n"
			if tt.replace != "" {
				if !strings.Contains(validConfig, tt.replace) {
					t.Fatalf("%q is not in the file", tt.replace)
				}
				text = strings.ReplaceAll(validConfig, tt.replace, tt.by)
			}
			wantFindings(t, text, tt.want...)
		})
	}
}

// wantFindings asserts that parsing text produces exactly the given findings, in any order.
func wantFindings(t *testing.T, text string, want ...string) {
	t.Helper()
	_, found := Parse("baton.yaml", []byte(text))
	var got []string
	for _, f := range found {
		got = append(got, f.String())
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s\nin:\n%s", diff, text)
	}
}

func TestParse_RejectsMalformedFiles(t *testing.T) {
	for name, tt := range map[string]struct{ content, want string }{
		"nothing":        {"", "baton.yaml: the file is empty; create one with `baton init`"},
		"comments alone": {"# later\n", "baton.yaml: the file is empty; create one with `baton init`"},
		"a list":         {"- a\n", "baton.yaml:1: the file contains no keys; create one with `baton init`"},
		"a tab":          {"nodes:\n\t- x\n", "baton.yaml:2: the line is indented with a tab; indent with spaces"},
		"Markdown code fence": {"```yaml\nnode: a\n```\n",
			"baton.yaml:1: this line is a Markdown code fence that was copied with the example; remove it"},
		"Latin-1": {"node: a\n# f\xfcr db1\n",
			"baton.yaml:2: the file is not valid UTF-8; save the file as UTF-8, or use only ASCII characters in this line"},
		"non-breaking space": {"node: a\ncluster:\u00a0shop\nnodes: []\n",
			"baton.yaml:2: there is a character that only looks like a space (U+00A0) after \"cluster:\"; replace it with a normal space"},
		"non-breaking space in the only line": {"node:\u00a0a\n", "baton.yaml:1: there is a character that only looks like a space (U+00A0) after \"node:\"; replace it with a normal space"},
		"two documents": {"node: a\n---\nnode: b\n",
			"baton.yaml:2: a second YAML document starts here; use one file per cluster"},
		"a very long file": {strings.Repeat("#\n", maxFileSize),
			fmt.Sprintf("baton.yaml: the file is larger than %d bytes; specify the path of a baton.yaml", maxFileSize)},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, found := Parse("baton.yaml", []byte(tt.content))
			if cfg != nil || found.String() != tt.want {
				t.Errorf("got  %s\nwant %s", found, tt.want)
			}
		})
	}

	missing := filepath.Join(t.TempDir(), "baton.yaml")
	if _, found := Load(missing); found.String() != missing+
		": no such file or directory; specify the file with --config, or create one with `baton init`" {
		t.Error(found)
	}
}

func TestClosestMatch_SuggestsCorrectionForTypo(t *testing.T) {
	words := []string{"lease", "hang", "drain", "heartbeat"}
	for word, want := range map[string]string{"leese": "lease", "laese": "lease", "Lease": "lease",
		"hertbeat": "heartbeat", "hartbet": "heartbeat", "x": "", "colour": "", "": ""} {
		if got, _ := closestMatch(word, words); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}

// FuzzParse checks that Parse never panics, that every finding has a remedy, and that an accepted
// configuration is consistent and survives a round trip through YAML.
func FuzzParse(f *testing.F) {
	f.Add(validConfig)
	f.Add(validConfig + "timing: {lease: 750}")
	f.Add("a: &a [*a]\n")
	f.Add("? [x]\n: y\n")
	f.Add("nodes: [[], {}, 3, {server: {port: 1}}]\naddresses: {a: b}\n<<: {}\n")
	for _, name := range []string{"two-and-witness", "fast-lan", "three-sites", "external-store", "observe"} {
		b, err := os.ReadFile("../../docs/examples/" + name + ".yaml")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(b))
	}

	f.Fuzz(func(t *testing.T, text string) {
		cfg, found := Parse("baton.yaml", []byte(text))
		for _, x := range found {
			if x.Problem == "" || x.Remedy == "" || x.Severity == "" || x.File == "" {
				t.Errorf("incomplete finding: %+v", x)
			}
		}

		if (cfg == nil) != (len(found.Errors()) > 0) {
			t.Fatalf("got a configuration: %v, which contradicts the findings %s", cfg != nil, found)
		}
		if cfg == nil {
			return
		}
		if err := cfg.DetectionLimits().Validate(); err != nil {
			t.Errorf("accepted, but: %v", err)
		}
		if s := cfg.ProtocolSettings(); s.Lease <= 0 || s.RenewInterval > s.Lease/3 || s.StoreTimeout > s.Lease/4 ||
			len(s.DataNodes()) < 2 || s.Majority() < 2 {
			t.Errorf("accepted, but: %+v", s)
		}
		shown, err := cfg.YAML()
		if err != nil {
			t.Fatal(err)
		}
		again, found := Parse("baton.yaml", shown)
		if err := found.Err(); err != nil {
			t.Fatalf("%v in:\n%s", err, shown)
		}
		if changed := Diff(cfg, again); len(changed) > 0 {
			t.Errorf("%v in:\n%s", changed, shown)
		}
	})
}
