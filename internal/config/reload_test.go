package config

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const configWithOptionalBlocks = validConfig + `sites: [a, b]
addresses: [{address: 10.77.0.50, interface: eth0}]
detection: {track: [{interface: eth1, gateway: 192.168.7.1}]}
`

// configWithEndpoints is a valid file with endpoints of two kinds.
const configWithEndpoints = validConfig + `endpoints:
  - {name: name, dns: {name: db.shop.test, zone: shop.test, servers: [10.0.0.53], key: baton, secret_file: s}}
  - {name: app, etcd: {endpoints: [https://10.0.0.1:2379], key: /shop}}
`

// mutateValue sets v to a different value of the same type.
func mutateValue(v reflect.Value) {
	switch x := v.Addr().Interface().(type) {
	case *time.Duration:
		*x += time.Millisecond
	case *netip.Addr:
		*x = netip.MustParseAddr("192.0.2.99")
	case *[]string:
		*x = append([]string{"other"}, *x...)
	case *bool:
		*x = !*x
	case *int:
		*x++
	case *Bytes:
		*x++
	case *BytesPerSecond:
		*x++
	case *float64:
		*x += 0.001
	default:
		v.SetString("other")
	}
}

// For every key, a change must alter the hash if and only if the key must be the same on all nodes,
// and Diff must report the change under the key's name.
func TestHashAndDiff_DetectChangeOfEachConfigKey(t *testing.T) {
	seen := 0
	before := mustParse(t, configWithOptionalBlocks)
	for i, old := range before.flattenValues() {
		after := mustParse(t, configWithOptionalBlocks)
		x := after.flattenValues()[i]
		mutateValue(x.v)
		if strings.HasSuffix(x.path, ".name") || x.path == "addresses[0].address" {
			continue // these values identify list entries; see the tests below
		}
		seen++
		if differs := before.SettingsHash() != after.SettingsHash(); differs != x.key.SameOnAllNodes {
			t.Errorf("%s: the hash differs: %v, want %v", x.path, differs, x.key.SameOnAllNodes)
		}
		want := []Change{{Key: x.namedPath, Old: formatValue(old.v), New: formatValue(x.v),
			Line: after.lineNumberOfKey(x.path), Reloadable: x.key.Reloadable}}
		if diff := cmp.Diff(want, Diff(before, after)); diff != "" {
			t.Errorf("%s: %s", x.path, diff)
		}
	}

	if seen < 70 {
		t.Errorf("only %d keys were tried", seen)
	}
}

func TestSettingsHash_IgnoresOrderAndNotation(t *testing.T) {
	one := mustParse(t, validConfig+"addresses: [{address: 10.77.0.50, interface: eth0}, {address: \"fd77::50\", interface: eth0}]\n")
	two := mustParse(t, `cluster: shop
node: w1
profile: balanced
nodes:
  - {name: w1, role: witness, address: 10.77.0.20}
  - {name: db2, role: data, address: 10.77.0.12, site: b, never: false}
  - {name: db1, address: 10.77.0.11, site: a}
addresses: [{address: "fd77:0::50", interface: eth0}, {address: 10.77.0.50, interface: eth0}]
timing: {lease: 2000ms, renew: 0.5s}
log: {level: debug}
server:
  replication: {password_file: elsewhere}
  probe: {password_file: elsewhere}
`)

	if one.SettingsHash() != two.SettingsHash() {
		t.Errorf("the hashes differ: %v", Diff(one, two))
	}
	three := mustParse(t, strings.Replace(validConfig, "10.77.0.12", "10.77.0.13", 1))
	if three.SettingsHash() == mustParse(t, validConfig).SettingsHash() {
		t.Error("changing a node address does not change the hash")
	}
}

func TestReload_AppliesOnlyReloadableKeys(t *testing.T) {
	const restart = "this key cannot be reloaded: restart the agent"
	for name, tt := range map[string]struct {
		old, new       string
		taken, refused []Change
	}{
		"nothing changed but a comment": {configWithOptionalBlocks, "# new\n" + configWithOptionalBlocks, nil, nil},
		"reloadable keys are applied": {configWithOptionalBlocks, configWithOptionalBlocks + "timing: {hang: 2s}\nlog: {level: debug}\n",
			[]Change{
				{Key: "timing.hang", Old: "3s", New: "2s", Line: 14, Reloadable: true},
				{Key: "detection.timeout.server", Old: "3s", New: "2s", Line: 13, Reloadable: true},
				{Key: "detection.timeout.business", Old: "3s", New: "2s", Line: 13, Reloadable: true},
				{Key: "log.level", Old: "info", New: "debug", Line: 15, Reloadable: true},
			}, nil},
		"other keys are refused and their derived defaults stay": {configWithOptionalBlocks,
			configWithOptionalBlocks + "timing: {lease: 4s, hang: 2s}\ndata_dir: /data\n",
			[]Change{
				{Key: "timing.hang", Old: "3s", New: "2s", Line: 14, Reloadable: true},
				{Key: "detection.timeout.server", Old: "3s", New: "2s", Line: 13, Reloadable: true},
				{Key: "detection.timeout.business", Old: "3s", New: "2s", Line: 13, Reloadable: true},
			},
			[]Change{
				{Key: "data_dir", Old: "/var/lib/baton", New: "/data", Line: 15, Reason: restart},
				{Key: "timing.lease", Old: "2s", New: "4s", Line: 14, Reason: restart},
				{Key: "timing.renew", Old: "500ms", New: "1s", Line: 14, Reason: restart},
				{Key: "timing.pace", Old: "2s", New: "4s", Line: 14, Reason: restart},
				{Key: "timing.call", Old: "250ms", New: "500ms", Line: 14, Reason: restart},
			}},
		"node preference changes in a reordered list": {configWithOptionalBlocks,
			strings.Replace(configWithOptionalBlocks, "  - {name: db1, address: 10.77.0.11, site: a}\n  - {name: db2, address: 10.77.0.12, site: b}\n",
				"  - {name: db2, address: 10.77.0.12, site: b, prefer: 5}\n  - {name: db1, address: 10.77.0.11, site: a}\n", 1),
			[]Change{{Key: "nodes[db2].prefer", Old: "0", New: "5", Line: 4, Reloadable: true}}, nil},
		"new node is refused and site change is applied": {configWithOptionalBlocks,
			strings.Replace(strings.Replace(configWithOptionalBlocks, "site: b", "site: a", 1), "server: &server",
				"  - {name: w2, role: witness, address: 10.77.0.21}\nserver: &server", 1),
			[]Change{{Key: "nodes[db2].site", Old: "b", New: "a", Line: 5, Reloadable: true}},
			[]Change{
				{Key: "nodes[w2].name", New: "w2", Line: 7, Reason: restart},
				{Key: "nodes[w2].role", New: "witness", Line: 7, Reason: restart},
				{Key: "nodes[w2].address", New: "10.77.0.21", Line: 7, Reason: restart},
				{Key: "nodes[w2].prefer", New: "0", Line: 7, Reason: restart},
				{Key: "nodes[w2].never", New: "false", Line: 7, Reason: restart},
			}},
		"unchanged endpoints do not block a reload": {configWithEndpoints, configWithEndpoints + "log: {level: debug}\n",
			[]Change{{Key: "log.level", Old: "info", New: "debug", Line: 14, Reloadable: true}}, nil},
		"an endpoint that changes is refused": {configWithEndpoints,
			strings.Replace(configWithEndpoints, "key: /shop", "key: /crm", 1) + "log: {level: debug}\n",
			[]Change{{Key: "log.level", Old: "info", New: "debug", Line: 14, Reloadable: true}},
			[]Change{{Key: "endpoints[1].etcd.key", Old: "/shop", New: "/crm", Line: 13, Reason: restart}}},
		"removed endpoint is refused": {configWithEndpoints,
			strings.Replace(configWithEndpoints, "  - {name: app, etcd: {endpoints: [https://10.0.0.1:2379], key: /shop}}\n",
				"", 1) + "log: {level: debug}\n",
			[]Change{{Key: "log.level", Old: "info", New: "debug", Line: 13, Reloadable: true}},
			[]Change{
				{Key: "endpoints[1].name", Old: "app", Reason: restart},
				{Key: "endpoints[1].timeout", Old: "2s", Reason: restart},
				{Key: "endpoints[1].check", Old: "10s", Reason: restart},
				{Key: "endpoints[1].replicas", Old: "false", Reason: restart},
				{Key: "endpoints[1].etcd.endpoints", Old: "[https://10.0.0.1:2379]", Reason: restart},
				{Key: "endpoints[1].etcd.key", Old: "/shop", Reason: restart},
			}},
		"removed VIP is refused": {configWithOptionalBlocks, strings.Replace(configWithOptionalBlocks, "addresses:", "# addresses:", 1), nil,
			[]Change{
				{Key: "addresses[10.77.0.50].address", Old: "10.77.0.50", Reason: restart},
				{Key: "addresses[10.77.0.50].interface", Old: "eth0", Reason: restart},
			}},
	} {
		t.Run(name, func(t *testing.T) {
			before, after := mustParse(t, tt.old), mustParse(t, tt.new)
			oldText, newText := before.String(), after.String()
			next, taken, refused := Reload(before, after)
			if diff := cmp.Diff(tt.taken, taken); diff != "" {
				t.Errorf("applied: %s", diff)
			}
			if diff := cmp.Diff(tt.refused, refused); diff != "" {
				t.Errorf("refused: %s", diff)
			}
			if before.String() != oldText || after.String() != newText {
				t.Error("Reload modified one of its arguments")
			}
			if again, found := Parse("baton.yaml", []byte(next.String())); again == nil {
				t.Errorf("the resulting configuration is invalid: %s", found)
			}
		})
	}
}

// The kind of each endpoint must still be known after one or more reloads.
func TestReload_PreservesEndpointKinds(t *testing.T) {
	next := mustParse(t, configWithEndpoints)
	for _, level := range []string{"debug", "warn"} {
		var taken []Change
		next, taken, _ = Reload(next, mustParse(t, configWithEndpoints+"log: {level: "+level+"}\n"))
		if len(taken) != 1 || next.EndpointKindOf(0) != "dns" || next.EndpointKindOf(1) != "etcd" {
			t.Errorf("applied %v; the endpoint kinds are %q and %q", taken, next.EndpointKindOf(0), next.EndpointKindOf(1))
		}
	}
}

// An endpoint must not show the keys of other kinds, even if those have defaults.
func TestConfigRows_ShowOnlyKeysOfEndpointKind(t *testing.T) {
	c := mustParse(t, configWithEndpoints)
	for _, row := range c.KeyValueRows() {
		if strings.Contains(row.Key, ".webhook.") || strings.HasPrefix(row.Key, "endpoints[1].dns") {
			t.Errorf("unexpected row %s = %s", row.Key, row.Value)
		}
	}
	if text := c.String(); strings.Contains(text, "webhook") || strings.Count(text, "switch_ttl") != 1 {
		t.Errorf("unexpected keys in\n%s", text)
	}
}

func TestReload_RefusesConflictWithNonReloadableKeys(t *testing.T) {
	// Each file is valid alone, but the new ack_leave is invalid with the old lease.
	before := mustParse(t, validConfig+"timing: {lease: 4s}\n")
	after := mustParse(t, validConfig+"timing: {lease: 1s, ack_leave: 2s}\nstore: {heartbeat: 50ms, election: 250ms}\n")
	next, taken, refused := Reload(before, after)
	if next != before || len(taken) > 0 || len(refused) != len(Diff(before, after)) {
		t.Fatalf("applied %v, refused %v", taken, refused)
	}
	const why = "conflicts with settings that cannot be reloaded: baton.yaml:11: timing.ack_leave: 2s is less than the lease, so replicas would leave the ack set after every short interruption; use at least 4s"
	if refused[0].Reason != why {
		t.Errorf("got  %s\nwant %s", refused[0].Reason, why)
	}
}

func TestReload_RefusesAllChangesIfProfileChanges(t *testing.T) {
	before, after := mustParse(t, validConfig), mustParse(t, validConfig+"profile: fast\n")
	next, taken, refused := Reload(before, after)
	if next != before || len(taken) > 0 || len(refused) < 10 || refused[0].Key != "profile" {
		t.Errorf("applied %v, refused %v", taken, refused)
	}
}
