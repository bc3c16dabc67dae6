package config

import (
	"slices"
	"testing"
)

// Each case adds one block to a valid file, on line 11.
func TestValidateDNS_ReportsInvalidSettings(t *testing.T) {
	const here = "baton.yaml:11: dns."
	for name, tt := range map[string]struct {
		block string
		want  []string
	}{
		"minimal block": {"dns: {zone: shop.test}", nil},
		"everything":    {"dns: {zone: shop.test, listen: ['10.77.0.11:53', '[fd77::11]:53'], primary: rw, replicas: ro, max_lag: 5s, no_replica: nobody, ttl: 0s, stale: 10s, name_servers: [ns1.example.org.], secondaries: [10.0.0.53, '10.0.0.54:5353']}", nil},
		"without zone": {"dns: {listen: ['10.77.0.11:53']}",
			[]string{here + "listen: no DNS zone is configured; add dns.zone, or remove this key"}},
		"invalid names": {"dns: {zone: 'shop test', primary: a.b, replicas: _ro, name_servers: ['*']}", []string{
			here + "zone: \"shop test\" is not a valid DNS name; use a value such as shop.db.example.org",
			here + "primary: \"a.b\" is not a valid DNS label; use a single word, such as db",
			here + "replicas: \"_ro\" is not a valid DNS label; use a single word, such as db",
			here + "name_servers[0]: \"*\" is not a valid DNS name; use a value such as ns1.example.org",
		}},
		"names already in use": {"dns: {zone: shop.test, primary: db1, replicas: DB1}", []string{
			here + "primary: db1 is already the name of a node in the zone; use another name",
			here + "replicas: DB1 is already the name of a node in the zone; use another name",
			here + "replicas: DB1 is already the name of the primary; use another name",
		}},
		"invalid addresses": {"dns: {zone: shop.test, listen: [db1, '10.77.0.11:0', '10.77.0.11:7480', '10.77.0.11:53', '10.77.0.11:53'], secondaries: [ns]}", []string{
			here + "listen[0]: \"db1\" is not an IP address with a port; use a value such as 10.77.0.11:53, \"[fd77::11]:53\", or 0.0.0.0:53 for all addresses of this host",
			here + "listen[1]: \"10.77.0.11:0\" is not an IP address with a port; use a value such as 10.77.0.11:53, \"[fd77::11]:53\", or 0.0.0.0:53 for all addresses of this host",
			here + "listen[2]: the embedded store uses port 7480; choose another port, or change store.peer_port",
			here + "listen[4]: 10.77.0.11:53 already appears on line 11; list each address only once",
			here + "secondaries[0]: \"ns\" is not a valid server address; use an IP address such as 10.0.0.53 or 10.0.0.53:5353; host names are not accepted because they need a DNS lookup",
		}},
		"fractional TTL": {"dns: {zone: shop.test, ttl: 500ms}",
			[]string{here + "ttl: 500ms is not a whole number of seconds, which DNS requires; use 1s"}},
		"address already used by HTTP": {"dns: {zone: shop.test, listen: ['10.77.0.11:7482']}\nhttp: {listen: ['10.77.0.11:7482']}",
			[]string{
				here + "listen[0]: 10.77.0.11:7482 already appears on line 12; list each address only once"}},
	} {
		t.Run(name, func(t *testing.T) { wantFindings(t, validConfig+tt.block+"\n", tt.want...) })
	}
}

func TestDNSListenAddresses_UseConfiguredValueOrDefault(t *testing.T) {
	for block, want := range map[string][]string{
		"":                       nil,
		"dns: {zone: shop.test}": {"10.77.0.11:53"},
		"dns: {zone: shop.test, listen: ['0.0.0.0:5353']}": {"0.0.0.0:5353"},
	} {
		c, found := Parse("baton.yaml", []byte(validConfig+block+"\n"))
		if err := found.Err(); err != nil {
			t.Fatal(err)
		}
		if got := c.DNSListenAddresses(); !slices.Equal(got, want) {
			t.Errorf("%q: listens on %v, want %v", block, got, want)
		}
	}
}
