package lab

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

// Settings of the BIND zone that the agents update (RFC 2136). Clients query Unbound, which caches
// each record for its TTL.
const (
	bindZone = "shop.test."
	bindName = "db.shop.test."
	bindKey  = "baton."
	dnsTTL   = time.Second
)

// dnsEndpoints builds the DNS endpoints. The agents update BIND, and clients query Unbound.
type dnsEndpoints struct{ *Endpoints }

func (s dnsEndpoints) dynamicUpdateEndpoint() Endpoint {
	r := Endpoint{
		Name: "dns", Help: "a DNS name in a BIND zone, updated with RFC 2136; clients query Unbound",
		supportsService: true,
		requirements:    []requirement{{file: "named", debianPackage: "bind9"}, {file: "unbound", debianPackage: "unbound"}},
		writeFiles: func() error {
			return writeFile(s.path("secrets", "tsig.secret"), []byte(s.tsigSecret()+"\n"), 0o600)
		},
		configEntry: func() configSection {
			return configSection{"dns": configSection{"name": bindName, "zone": bindZone, "servers": []string{s.bindAddress()}, "key": bindKey,
				"secret_file": s.path("secrets", "tsig.secret"), "ttl": dnsTTL.String(), "switch_ttl": dnsTTL.String()}}
		},
		clientTarget: func(ctx context.Context) (string, error) {
			return s.prober.resolveNode(ctx, "cl", s.unboundAddress(), bindName)
		},
		directTarget: func(ctx context.Context) (string, error) {
			return s.prober.resolveNode(ctx, "cl", s.bindAddress(), bindName)
		},
		redirect: s.updateManually,
	}

	r.daemons = func() []daemon { return []daemon{s.bindDaemon(r), s.unboundDaemon(r)} }
	return r
}

func (l *Layout) bindAddress() string         { return l.address(servicesHost) + ":5353" }
func (s dnsEndpoints) unboundAddress() string { return s.address(servicesHost) + ":53" }

// tsigSecret returns the secret of the TSIG key that may update the zone. The value is arbitrary.
func (s dnsEndpoints) tsigSecret() string {
	return base64.StdEncoding.EncodeToString([]byte(s.Secrets.App))
}

func (s dnsEndpoints) bindDaemon(r Endpoint) daemon {
	conf := s.path(servicesHost, "named.conf")
	return daemon{
		name: "named", host: servicesHost, args: []string{s.path(servicesHost, "named"), "-g", "-n", "1", "-c", conf},
		files: map[string]string{conf: fmt.Sprintf(`options {
	directory "%[1]s"; pid-file none; session-keyfile none; lock-file none; managed-keys-directory "%[1]s";
	listen-on port 5353 { %[2]s; }; listen-on-v6 { none; };
	recursion no; dnssec-validation no; empty-zones-enable no; notify no; allow-transfer { none; };
};
controls { };
key "%[3]s" { algorithm hmac-sha256; secret "%[4]s"; };
zone "%[5]s" { type primary; file "zone"; update-policy { grant %[3]s zonesub A AAAA CNAME TXT; }; };
`, s.path(servicesHost), s.address(servicesHost), bindKey, s.tsigSecret(), bindZone)},
		prepare: func(ctx context.Context) error {
			zone := fmt.Sprintf("$TTL 60\n@ IN SOA ns hostmaster 1 3600 600 86400 1\n@ IN NS ns\nns IN A %s\n",
				s.address(servicesHost))
			return errors.Join(s.copyToHostDir(ctx, servicesHost, r.programPath("named")),
				writeIfMissing(s.path(servicesHost, "zone"), zone))
		},
		ready: func(ctx context.Context) error { return s.checkServesZone(ctx, s.bindAddress(), bindZone) },
	}
}

// unboundDaemon returns the resolver that clients query for both the BIND zone and the agents'
// zone.
func (s dnsEndpoints) unboundDaemon(r Endpoint) daemon {
	conf := s.path(servicesHost, "unbound.conf")
	text := fmt.Sprintf(`server:
    directory: %q
    chroot: ""
    username: ""
    pidfile: ""
    use-syslog: no
    num-threads: 1
    interface: %s@53
    access-control: 10.77.0.0/16 allow
    module-config: "iterator"
    local-zone: "test." nodefault
    infra-host-ttl: 0
remote-control:
    control-enable: no
stub-zone:
    name: %q
    stub-addr: %s@5353
stub-zone:
    name: %q
`, s.path(servicesHost), s.address(servicesHost), bindZone, s.address(servicesHost), agentsZone)

	for _, n := range s.Nodes() {
		text += "    stub-addr: " + s.address(n) + "\n"
	}
	return daemon{
		name: "unbound", host: servicesHost, args: []string{s.path(servicesHost, "unbound"), "-d", "-p", "-c", conf},
		files:   map[string]string{conf: text},
		prepare: func(ctx context.Context) error { return s.copyToHostDir(ctx, servicesHost, r.programPath("unbound")) },
		ready: func(ctx context.Context) error { // any response means that Unbound is ready
			_, err := s.prober.exchangeDNS(ctx, servicesHost, s.unboundAddress(),
				new(dns.Msg).SetQuestion("localhost.", dns.TypeA), nil)
			return err
		},
	}
}

// checkServesZone returns an error unless the name server returns the SOA record of the zone.
func (s dnsEndpoints) checkServesZone(ctx context.Context, server, zone string) error {
	answer, err := s.prober.exchangeDNS(ctx, servicesHost, server, new(dns.Msg).SetQuestion(zone, dns.TypeSOA), nil)
	if err == nil && (answer.Rcode != dns.RcodeSuccess || len(answer.Answer) == 0) {
		err = fmt.Errorf("received %s but no SOA record for %s", dns.RcodeToString[answer.Rcode], zone)
	}
	return err
}

// updateManually points the DNS name to a node with a dynamic update, as an operator would with
// nsupdate.
func (s dnsEndpoints) updateManually(ctx context.Context, to string) error {
	m := new(dns.Msg)
	m.SetUpdate(bindZone)
	rr, err := dns.NewRR(fmt.Sprintf("%s 60 IN A %s", bindName, s.address(to)))
	if err != nil {
		return err
	}
	m.RemoveRRset([]dns.RR{rr})
	m.Insert([]dns.RR{rr})
	m.SetTsig(bindKey, dns.HmacSHA256, 300, time.Now().Unix())
	answer, err := s.prober.exchangeDNS(ctx, "cl", s.bindAddress(), m, map[string]string{bindKey: s.tsigSecret()})
	if err == nil && answer.Rcode != dns.RcodeSuccess {
		err = errors.New(dns.RcodeToString[answer.Rcode])
	}
	return err
}

// agentsZone is the DNS zone that the agents serve themselves. Clients query Unbound, which queries
// any agent that responds.
const agentsZone = "shop.lab."

// PrimaryDNSName is the DNS name of the primary in the zone that the agents serve.
const PrimaryDNSName = "primary.shop.lab"

// ResolverAddress returns the address of the DNS resolver that clients use.
func (l *Layout) ResolverAddress() string { return l.address(servicesHost) }

func (s dnsEndpoints) agentZoneEndpoint() Endpoint {
	r := Endpoint{
		Name: "zone", Help: "the DNS zone that the agents serve themselves; clients query Unbound",
		requirements: []requirement{{file: "unbound", debianPackage: "unbound"}},
		extendConfig: func(config configSection) { config["dns"] = configSection{"zone": agentsZone, "max_lag": readerMaxLag} },
		clientTarget: func(ctx context.Context) (string, error) {
			return s.prober.resolveNode(ctx, "cl", s.unboundAddress(), "primary."+agentsZone)
		},
		// Query the last node instead of the primary. It responds with what it has read from the
		// store.
		directTarget: func(ctx context.Context) (string, error) {
			nodes := s.Nodes()
			return s.prober.resolveNode(ctx, "cl", s.address(nodes[len(nodes)-1])+":53", "primary."+agentsZone)
		},
	}
	r.daemons = func() []daemon { return []daemon{s.unboundDaemon(r)} }
	return r
}
