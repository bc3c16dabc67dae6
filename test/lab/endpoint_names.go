package lab

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

// A name in a zone of BIND's, which agents update (RFC 2136). Clients ask Unbound, which
// keeps what it was told for the record's time to live.
const (
	bindZone = "shop.test."
	bindName = "db.shop.test."
	bindKey  = "baton."
)

// nameServers are a BIND that agents update and an Unbound that clients ask.
type nameServers struct{ *Endpoints }

func (s nameServers) dns() Endpoint {
	r := Endpoint{
		Name: "dns", Help: "a name in a zone of BIND's, updated by RFC 2136; clients ask Unbound",
		needs: []need{{file: "named", pack: "bind9"}, {file: "unbound", pack: "unbound"}},
		files: func() error {
			return writeFile(s.path("secrets", "tsig.secret"), []byte(s.secret()+"\n"), 0o600)
		},
		entry: func() section {
			return section{"dns": section{"name": bindName, "zone": bindZone, "servers": []string{s.bindAt()}, "key": bindKey,
				"secret_file": s.path("secrets", "tsig.secret"), "ttl": "1s", "switch_ttl": "1s"}}
		},
		leads: func(ctx context.Context) (string, error) {
			return s.visitor.overDNS(ctx, "cl", s.unboundAt(), bindName)
		},
		source: func(ctx context.Context) (string, error) { return s.visitor.overDNS(ctx, "cl", s.bindAt(), bindName) },
		meddle: s.updateByHand,
	}

	r.daemons = func() []daemon { return []daemon{s.bind(r), s.unbound(r)} }
	return r
}

func (s nameServers) bindAt() string    { return s.address(servicesName) + ":5353" }
func (s nameServers) unboundAt() string { return s.address(servicesName) + ":53" }

// secret is that of the key which may update the zone: any would do.
func (s nameServers) secret() string { return base64.StdEncoding.EncodeToString([]byte(s.Secrets.App)) }

func (s nameServers) bind(r Endpoint) daemon {
	conf := s.path(servicesName, "named.conf")
	return daemon{
		name: "named", host: servicesName, args: []string{s.path(servicesName, "named"), "-g", "-n", "1", "-c", conf},
		files: map[string]string{conf: fmt.Sprintf(`options {
	directory "%[1]s"; pid-file none; session-keyfile none; lock-file none; managed-keys-directory "%[1]s";
	listen-on port 5353 { %[2]s; }; listen-on-v6 { none; };
	recursion no; dnssec-validation no; empty-zones-enable no; notify no; allow-transfer { none; };
};
controls { };
key "%[3]s" { algorithm hmac-sha256; secret "%[4]s"; };
zone "%[5]s" { type primary; file "zone"; update-policy { grant %[3]s zonesub A AAAA CNAME TXT; }; };
`, s.path(servicesName), s.address(servicesName), bindKey, s.secret(), bindZone)},
		prepare: func(ctx context.Context) error {
			zone := fmt.Sprintf("$TTL 60\n@ IN SOA ns hostmaster 1 3600 600 86400 1\n@ IN NS ns\nns IN A %s\n",
				s.address(servicesName))
			return errors.Join(s.unconfined(ctx, servicesName, r.program("named")),
				writeOnce(s.path(servicesName, "zone"), zone))
		},
		ready: func(ctx context.Context) error { return s.serves(ctx, s.bindAt(), bindZone) },
	}
}

// unbound is the resolver that clients ask, for BIND's zone and for that of the agents.
func (s nameServers) unbound(r Endpoint) daemon {
	conf := s.path(servicesName, "unbound.conf")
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
`, s.path(servicesName), s.address(servicesName), bindZone, s.address(servicesName), agentsZone)

	for _, n := range s.Nodes() {
		text += "    stub-addr: " + s.address(n) + "\n"
	}
	return daemon{
		name: "unbound", host: servicesName, args: []string{s.path(servicesName, "unbound"), "-d", "-p", "-c", conf},
		files:   map[string]string{conf: text},
		prepare: func(ctx context.Context) error { return s.unconfined(ctx, servicesName, r.program("unbound")) },
		ready: func(ctx context.Context) error { // it answers at all
			_, err := s.visitor.exchange(ctx, servicesName, s.unboundAt(),
				new(dns.Msg).SetQuestion("localhost.", dns.TypeA), nil)
			return err
		},
	}
}

// serves reports whether a name server answers for a zone.
func (s nameServers) serves(ctx context.Context, server, zone string) error {
	answer, err := s.visitor.exchange(ctx, servicesName, server, new(dns.Msg).SetQuestion(zone, dns.TypeSOA), nil)
	if err == nil && (answer.Rcode != dns.RcodeSuccess || len(answer.Answer) == 0) {
		err = fmt.Errorf("%s for the SOA record of %s", dns.RcodeToString[answer.Rcode], zone)
	}
	return err
}

// updateByHand sets the name's address with nsupdate's means.
func (s nameServers) updateByHand(ctx context.Context, to string) error {
	m := new(dns.Msg)
	m.SetUpdate(bindZone)
	rr, err := dns.NewRR(fmt.Sprintf("%s 60 IN A %s", bindName, s.address(to)))
	if err != nil {
		return err
	}
	m.RemoveRRset([]dns.RR{rr})
	m.Insert([]dns.RR{rr})
	m.SetTsig(bindKey, dns.HmacSHA256, 300, time.Now().Unix())
	answer, err := s.visitor.exchange(ctx, "cl", s.bindAt(), m, map[string]string{bindKey: s.secret()})
	if err == nil && answer.Rcode != dns.RcodeSuccess {
		err = errors.New(dns.RcodeToString[answer.Rcode])
	}
	return err
}

// The zone that the agents answer for themselves. Clients ask Unbound, which asks
// whichever agent answers.
const agentsZone = "shop.lab."

// PrimaryName is the primary's name in that zone.
const PrimaryName = "primary.shop.lab"

// Resolver is the address of the resolver that clients ask.
func (l *Layout) Resolver() string { return l.address(servicesName) }

func (s nameServers) zone() Endpoint {
	r := Endpoint{
		Name: "zone", Help: "the zone that the agents themselves answer for; clients ask Unbound",
		needs:    []need{{file: "unbound", pack: "unbound"}},
		settings: func(config section) { config["dns"] = section{"zone": agentsZone, "max_lag": readersLag} },
		leads: func(ctx context.Context) (string, error) {
			return s.visitor.overDNS(ctx, "cl", s.unboundAt(), "primary."+agentsZone)
		},
		// Of another node than the primary: it says what the store has told it.
		source: func(ctx context.Context) (string, error) {
			nodes := s.Nodes()
			return s.visitor.overDNS(ctx, "cl", s.address(nodes[len(nodes)-1])+":53", "primary."+agentsZone)
		},
	}
	r.daemons = func() []daemon { return []daemon{s.unbound(r)} }
	return r
}
