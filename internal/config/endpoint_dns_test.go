package config

import "testing"

// Each case adds one endpoint to a valid file, on line 12.
func TestValidate_ChecksDNSUpdateEndpoint(t *testing.T) {
	const here = "baton.yaml:12: endpoints[0]."
	for name, tt := range map[string]struct {
		block string
		want  []string
	}{
		"valid endpoint": {"dns: {name: db.shop.test, zone: shop.test, servers: [10.0.0.53, '10.0.0.54:5353', 'fd77::53', '[fd77::54]:5353'], key: baton, secret_file: s, resolvers: [10.0.0.2]}", nil},
		"zone apex":      {"dns: {name: Shop.test., zone: shop.test, servers: [10.0.0.53], key: baton.shop.test, algorithm: hmac-sha512, secret_file: s, ttl: 1s, switch_ttl: 0s}", nil},
		"missing required keys": {"dns: {ttl: 5s}", []string{
			here + "dns.name: is missing; specify a value such as db.shop.example.org",
			here + "dns.zone: is missing; specify a value such as shop.example.org",
			here + "dns.servers: is missing; specify the addresses of the zone's primary servers, such as [10.0.0.53]",
			here + "dns.key: is missing; specify a value such as baton",
			here + "dns.secret_file: is missing; store the key's secret in a file that only root can read, and specify that file here",
		}},
		"invalid values": {"dns: {name: '*.shop.test', zone: shop..test, servers: [ns1.shop.test, '10.0.0.53:0'], key: 'a key', algorithm: hmac-md5, secret_file: s, ttl: 1500ms, switch_ttl: 2s, resolvers: [dns]}", []string{
			here + "dns.name: \"*.shop.test\" is not a valid DNS name; use a value such as db.shop.example.org",
			here + "dns.zone: \"shop..test\" is not a valid DNS name; use a value such as shop.example.org",
			here + "dns.servers[0]: \"ns1.shop.test\" is not a valid server address; use an IP address such as 10.0.0.53 or 10.0.0.53:5353; host names are not accepted because they need a DNS lookup",
			here + "dns.servers[1]: \"10.0.0.53:0\" is not a valid server address; use an IP address such as 10.0.0.53 or 10.0.0.53:5353; host names are not accepted because they need a DNS lookup",
			here + "dns.resolvers[0]: \"dns\" is not a valid server address; use an IP address such as 10.0.0.53 or 10.0.0.53:5353; host names are not accepted because they need a DNS lookup",
			here + "dns.key: \"a key\" is not a valid DNS name; use a value such as baton",
			here + "dns.algorithm: \"hmac-md5\" is not a valid TSIG algorithm; use hmac-sha256, hmac-sha512, hmac-sha384, hmac-sha224 or hmac-sha1",
			here + "dns.ttl: 1.5s is not a whole number of seconds, which DNS requires; use 2s",
			here + "dns.switch_ttl: 2s is longer than ttl (1.5s); use at most the value of ttl",
		}},
		"name outside the zone": {"dns: {name: db.workshop.test, zone: shop.test, servers: [10.0.0.53], key: baton, secret_file: s}",
			[]string{
				here + "dns.name: db.workshop.test is not in the zone shop.test; use the fully qualified name, such as db.shop.test",
			}},
		"long TTL": {"dns: {name: db.shop.test, zone: shop.test, servers: [10.0.0.53], key: baton, secret_file: s, ttl: 1h}", []string{
			"baton.yaml:12: warning: endpoints[0].dns.ttl: resolvers may route clients to the old primary for 1h after a failover; use 10s",
		}},
		"nodes is not allowed": {"nodes: [db1], dns: {name: db.shop.test, zone: shop.test, servers: [10.0.0.53], key: baton, secret_file: s}", []string{
			here + "nodes: dns is always managed by the primary; remove this key: it applies only to per-node endpoints",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			wantFindings(t, validConfig+"endpoints:\n  - {name: app, "+tt.block+"}\n", tt.want...)
		})
	}
}
