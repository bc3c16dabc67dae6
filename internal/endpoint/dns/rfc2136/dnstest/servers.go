package dnstest

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// Zone describes the zone that a server serves and the keys that it knows.
type Zone struct {
	Name string // zone name, for example shop.test
	Key  Key    // the key that may update the zone
	// UnprivilegedKey is a key that the server knows but that has no permissions.
	UnprivilegedKey Key
	// ReadOnlyZone is a second zone on the same server, which no key may update.
	ReadOnlyZone string
	// Secondary is the address of a secondary server for the zone. Only StartPowerDNS uses it.
	Secondary netip.AddrPort
}

// Key is a TSIG key.
type Key struct{ Name, Algorithm, Secret string }

func (z Zone) zoneFile() string {
	return fmt.Sprintf("$TTL 60\n@ IN SOA ns.%[1]s. hostmaster.%[1]s. 1 3600 600 86400 1\n@ IN NS ns.%[1]s.\nns IN A 127.0.0.1\n", z.Name)
}

func newServer(t testing.TB) *Server {
	t.Helper()
	return &Server{Addr: FreeAddr(t), Dir: t.TempDir()}
}

const bindOptionsFormat = `options {
	directory "%[1]s"; pid-file none; session-keyfile none; lock-file none; managed-keys-directory "%[1]s";
	listen-on port %[3]d { %[2]s; }; listen-on-v6 { none; };
	recursion no; dnssec-validation no; empty-zones-enable no; minimal-responses no; notify no; allow-transfer { none; };
	%[4]s
};
controls { };
`

// StartBIND starts BIND as the primary server of a zone.
func StartBIND(t testing.TB, z Zone) *Server {
	t.Helper()
	program := endpointtest.FindProgram(t, "named")
	s := newServer(t)
	endpointtest.WriteFile(t, filepath.Join(s.Dir, "zone"), z.zoneFile())
	endpointtest.WriteFile(t, filepath.Join(s.Dir, "fixed"), Zone{Name: z.ReadOnlyZone}.zoneFile())
	conf := fmt.Sprintf(bindOptionsFormat, s.Dir, s.Addr.Addr(), s.Addr.Port(), "")
	for _, k := range []Key{z.Key, z.UnprivilegedKey} {
		conf += fmt.Sprintf("key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret)
	}
	conf += fmt.Sprintf("zone %q { type primary; file \"zone\"; update-policy { grant %s zonesub A AAAA CNAME TXT; }; };\n", z.Name, z.Key.Name)
	if z.ReadOnlyZone != "" {
		conf += fmt.Sprintf("zone %q { type primary; file \"fixed\"; };\n", z.ReadOnlyZone)
	}
	s.startNamed(t, program, conf, s.zoneReadyCheck(z.Name))
	return s
}

// StartSecondary starts BIND on the given address, as a secondary that transfers the zone from
// primaries.
func StartSecondary(t testing.TB, at netip.AddrPort, zone string, primaries ...netip.AddrPort) *Server {
	t.Helper()
	program := endpointtest.FindProgram(t, "named")
	s := &Server{Addr: at, Dir: t.TempDir()}
	var from strings.Builder
	for _, p := range primaries {
		fmt.Fprintf(&from, "%s port %d; ", p.Addr(), p.Port())
	}
	conf := fmt.Sprintf(bindOptionsFormat, s.Dir, at.Addr(), at.Port(),
		"min-refresh-time 1; min-retry-time 1; serial-query-rate 1000;")
	conf += fmt.Sprintf("zone %q { type secondary; file \"zone\"; primaries { %s}; };\n", zone, from.String())
	s.startNamed(t, program, conf, s.zoneReadyCheck(zone))
	return s
}

func (s *Server) startNamed(t testing.TB, program, conf string, ready func() error) {
	t.Helper()
	file := filepath.Join(s.Dir, "named.conf")
	endpointtest.WriteFile(t, file, conf)
	s.start(t, ready, copyToAvoidAppArmor(t, s.Dir, program), "-g", "-n", "1", "-c", file)
}

// StartKnot starts Knot DNS as the primary server of a zone.
func StartKnot(t testing.TB, z Zone) *Server {
	t.Helper()
	program := endpointtest.FindProgram(t, "knotd")
	s := newServer(t)
	endpointtest.WriteFile(t, filepath.Join(s.Dir, "zone"), z.zoneFile())
	endpointtest.WriteFile(t, filepath.Join(s.Dir, "fixed"), Zone{Name: z.ReadOnlyZone}.zoneFile())
	conf := fmt.Sprintf(`server:
    rundir: %[1]q
    pidfile: knot.pid
    listen: %[2]s@%[3]d
    udp-workers: 1
    tcp-workers: 1
    background-workers: 1
database:
    storage: %[1]q
    journal-db-max-size: 16M
log:
  - target: stderr
    any: info
key:
`, s.Dir, s.Addr.Addr(), s.Addr.Port())

	for _, k := range []Key{z.Key, z.UnprivilegedKey} {
		conf += fmt.Sprintf("  - id: %s\n    algorithm: %s\n    secret: %s\n", k.Name, k.Algorithm, k.Secret)
	}
	conf += fmt.Sprintf("acl:\n  - id: ours\n    key: %s\n    action: update\n", z.Key.Name)
	conf += fmt.Sprintf("zone:\n  - domain: %s\n    storage: %q\n    file: zone\n    acl: ours\n    zonefile-sync: -1\n",
		z.Name, s.Dir)
	if z.ReadOnlyZone != "" {
		conf += fmt.Sprintf("  - domain: %s\n    storage: %q\n    file: fixed\n", z.ReadOnlyZone, s.Dir)
	}
	file := filepath.Join(s.Dir, "knot.conf")
	endpointtest.WriteFile(t, file, conf)
	s.start(t, s.zoneReadyCheck(z.Name), program, "-c", file)
	return s
}

// pdnsSchemaPath is the location of the PowerDNS SQL schema on Debian.
const pdnsSchemaPath = "/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql"

// StartPowerDNS starts PowerDNS with a zone in an SQLite database.
func StartPowerDNS(t testing.TB, z Zone) *Server {
	t.Helper()
	program, sqlite, util := endpointtest.FindProgram(t, "pdns_server"), endpointtest.FindProgram(t, "sqlite3"),
		endpointtest.FindProgram(t, "pdnsutil")
	schema, err := os.ReadFile(pdnsSchemaPath)
	if err != nil {
		t.Fatalf("pdns-server is installed without pdns-backend-sqlite3: %v", err)
	}
	s := newServer(t)
	modules := "" // PowerDNS needs module-dir if scripts/install-server.sh unpacked it
	if found, _ := filepath.Glob(filepath.Join(filepath.Dir(program), "../root/usr/lib/*/pdns")); len(found) > 0 {
		modules = "module-dir=" + found[0]
	}
	database := filepath.Join(s.Dir, "pdns.sqlite3")
	endpointtest.Output(t, sqlite, database, string(schema))
	endpointtest.WriteFile(t, filepath.Join(s.Dir, "pdns.conf"), fmt.Sprintf(`launch=gsqlite3
gsqlite3-database=%s
gsqlite3-pragma-synchronous=0
local-address=%s
local-port=%d
socket-dir=%s
dnsupdate=yes
allow-dnsupdate-from=
receiver-threads=1
distributor-threads=1
disable-syslog=yes
security-poll-suffix=
primary=yes
xfr-cycle-interval=3600
allow-axfr-ips=127.0.0.0/8
%s
`, database, s.Addr.Addr(), s.Addr.Port(), s.Dir, modules))

	var sql strings.Builder
	zones := []string{z.Name}
	if z.ReadOnlyZone != "" {
		zones = append(zones, z.ReadOnlyZone)
	}
	kind := "NATIVE"
	if z.Secondary.IsValid() {
		kind = "MASTER"
		fmt.Fprintf(&sql, "INSERT INTO domainmetadata (domain_id, kind, content) VALUES (1, 'NOTIFY-DNSUPDATE', '1'), (1, 'ALSO-NOTIFY', '%s');\n", z.Secondary)
	}
	for i, name := range zones {
		fmt.Fprintf(&sql, "INSERT INTO domains (id, name, type) VALUES (%d, '%s', '%s');\n", i+1, name, kind)
		for _, rr := range [][3]string{
			{name, "SOA", fmt.Sprintf("ns.%[1]s hostmaster.%[1]s 1 3600 600 86400 1", name)},
			{name, "NS", "ns." + name}, {"ns." + name, "A", "127.0.0.1"},
		} {
			fmt.Fprintf(&sql, "INSERT INTO records (domain_id, name, type, content, ttl, prio, disabled, auth) VALUES (%d, '%s', '%s', '%s', 60, 0, 0, 1);\n", i+1, rr[0], rr[1], rr[2])
		}
	}

	fmt.Fprintf(&sql, "INSERT INTO domainmetadata (domain_id, kind, content) VALUES (1, 'TSIG-ALLOW-DNSUPDATE', '%s'), (1, 'ALLOW-DNSUPDATE-FROM', '127.0.0.0/8');\n", z.Key.Name)
	for _, k := range []Key{z.Key, z.UnprivilegedKey} {
		fmt.Fprintf(&sql, "INSERT INTO tsigkeys (name, algorithm, secret) VALUES ('%s', '%s', '%s');\n",
			k.Name, k.Algorithm, k.Secret)
	}
	endpointtest.Output(t, sqlite, database, sql.String())
	endpointtest.Output(t, util, "--config-dir="+s.Dir, "rectify-zone", z.Name)
	s.start(t, s.zoneReadyCheck(z.Name), program, "--config-dir="+s.Dir, "--daemon=no", "--guardian=no")
	return s
}

// StartUnbound starts a resolver that queries server for the zone. settings are added to its
// server: clause.
func StartUnbound(t testing.TB, zone string, server netip.AddrPort, settings ...string) *Server {
	t.Helper()
	program := endpointtest.FindProgram(t, "unbound")
	s := newServer(t)
	file := filepath.Join(s.Dir, "unbound.conf")
	endpointtest.WriteFile(t, file, fmt.Sprintf(`server:
    directory: %[1]q
    chroot: ""
    username: ""
    pidfile: ""
    use-syslog: no
    num-threads: 1
    interface: %[2]s@%[3]d
    access-control: 127.0.0.0/8 allow
    do-not-query-localhost: no
    module-config: "iterator"
    local-zone: "test." nodefault
    infra-host-ttl: 0
    %[7]s
remote-control:
    control-enable: no
stub-zone:
    name: %[4]q
    stub-addr: %[5]s@%[6]d
`, s.Dir, s.Addr.Addr(), s.Addr.Port(), zone, server.Addr(), server.Port(), strings.Join(settings, "\n    ")))

	s.start(t, s.zoneReadyCheck(zone), copyToAvoidAppArmor(t, s.Dir, program), "-d", "-p", "-c", file)
	return s
}
