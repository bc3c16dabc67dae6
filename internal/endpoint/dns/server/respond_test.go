package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
)

func testZone() Zone {
	return Zone{Name: "shop.test", Cluster: "shop", Primary: "primary", Replicas: "replicas", TTL: time.Second,
		MaxStaleness: time.Minute, Nodes: []Node{
			{"db1", netip.MustParseAddr("10.77.0.11"), 3306},
			{"db2", netip.MustParseAddr("10.77.0.12"), 3307},
			{"db3", netip.MustParseAddr("fd77::13"), 3306},
			{"w1", netip.MustParseAddr("10.77.0.20"), 0},
		}}
}

// testSnapshot returns a cluster with the primary db1 and two replicas.
func testSnapshot() Snapshot {
	return Snapshot{Serial: 51, LastStoreContact: 1000, Epoch: 7, Primary: "db1", Replicas: []cluster.NodeName{"db2", "db3"}}
}

// formatResponse formats a response on one line: its code, its flags and the records of each
// section.
func formatResponse(m *dns.Msg) string {
	parts := []string{dns.RcodeToString[m.Rcode]}
	for _, f := range []struct {
		is   bool
		name string
	}{{m.Authoritative, "aa"}, {m.Truncated, "tc"}, {m.RecursionAvailable, "ra"}} {
		if f.is {
			parts = append(parts, f.name)
		}
	}

	text := strings.Join(parts, " ")
	for _, section := range []struct {
		name    string
		records []dns.RR
	}{{"", m.Answer}, {" authority", m.Ns}, {" more", m.Extra}} {
		for _, rr := range section.records {
			if rr.Header().Rrtype == dns.TypeOPT {
				continue
			}
			text += fmt.Sprintf(";%s %s", section.name, strings.ReplaceAll(rr.String(), "\t", " "))
		}
	}
	return text
}

func newQuery(name string, kind uint16) *dns.Msg {
	m := new(dns.Msg)
	m.SetQuestion(name, kind)
	m.Id = 0
	return m
}

const testSOA = "shop.test. 1 IN SOA db1.shop.test. hostmaster.shop.test. 51 10 5 3600 1"

func TestRespond_ReturnsRecordsForEachQueryType(t *testing.T) {
	type change = func(*Snapshot)
	moved := func(s *Snapshot) { s.Primary, s.Replicas = "db2", nil }
	noNodes := func(s *Snapshot) { s.Primary, s.Replicas = "", nil }
	for name, tt := range map[string]struct {
		qname string
		kind  uint16
		when  change
		want  string
	}{
		"the primary": {"primary.shop.test.", dns.TypeA, nil,
			"NOERROR aa; primary.shop.test. 1 IN A 10.77.0.11"},
		"the primary after a failover": {"primary.shop.test.", dns.TypeA, moved,
			"NOERROR aa; primary.shop.test. 1 IN A 10.77.0.12"},
		"the primary in mixed case": {"PriMary.Shop.TEST.", dns.TypeA, nil,
			"NOERROR aa; primary.shop.test. 1 IN A 10.77.0.11"},
		"AAAA query for an IPv4 primary": {"primary.shop.test.", dns.TypeAAAA, nil, "NOERROR aa; authority " + testSOA},
		"no primary":                     {"primary.shop.test.", dns.TypeA, noNodes, "NOERROR aa; authority " + testSOA},
		"the replicas": {"replicas.shop.test.", dns.TypeA, nil,
			"NOERROR aa; replicas.shop.test. 1 IN A 10.77.0.12"},
		"IPv6 replicas": {"replicas.shop.test.", dns.TypeAAAA, nil,
			"NOERROR aa; replicas.shop.test. 1 IN AAAA fd77::13"},
		"no replicas": {"replicas.shop.test.", dns.TypeA, moved, "NOERROR aa; authority " + testSOA},
		"SRV record": {"_mysql._tcp.primary.shop.test.", dns.TypeSRV, moved,
			"NOERROR aa; _mysql._tcp.primary.shop.test. 1 IN SRV 0 1 3307 db2.shop.test.; more db2.shop.test. 1 IN A 10.77.0.12"},
		"SRV record without a primary": {"_mysql._tcp.primary.shop.test.", dns.TypeSRV, noNodes,
			"NOERROR aa; authority " + testSOA},
		"intermediate name without records": {"_tcp.primary.shop.test.", dns.TypeA, nil, "NOERROR aa; authority " + testSOA},
		"TXT record of the primary": {"primary.shop.test.", dns.TypeTXT, nil,
			`NOERROR aa; primary.shop.test. 1 IN TXT "cluster=shop epoch=7 node=db1"`},
		"a node": {"w1.shop.test.", dns.TypeA, nil,
			"NOERROR aa; w1.shop.test. 1 IN A 10.77.0.20"},
		"unknown name":                       {"prymary.shop.test.", dns.TypeA, nil, "NXDOMAIN aa; authority " + testSOA},
		"unknown name below an existing one": {"a.primary.shop.test.", dns.TypeA, nil, "NXDOMAIN aa; authority " + testSOA},
		"SOA record":                         {"shop.test.", dns.TypeSOA, nil, "NOERROR aa; " + testSOA},
		"address of the zone apex":           {"shop.test.", dns.TypeA, nil, "NOERROR aa; authority " + testSOA},
		"ANY query": {"primary.shop.test.", dns.TypeANY, nil,
			`NOERROR aa; primary.shop.test. 1 IN HINFO "RFC8482" ""`},
		"ANY query for a name without records": {"_tcp.primary.shop.test.", dns.TypeANY, nil,
			"NOERROR aa; authority " + testSOA},
		"another zone":                      {"shop.example.", dns.TypeA, nil, "REFUSED"},
		"another zone with the same suffix": {"workshop.test.", dns.TypeA, nil, "REFUSED"},
		"parent zone":                       {"test.", dns.TypeSOA, nil, "REFUSED"},
		"the root":                          {".", dns.TypeNS, nil, "REFUSED"},
		"zone transfer by a non-secondary":  {"shop.test.", dns.TypeAXFR, nil, "REFUSED"},
		"snapshot exactly at the staleness limit": {"primary.shop.test.", dns.TypeA,
			func(s *Snapshot) { s.LastStoreContact = cluster.Instant(5000).Add(-time.Minute) },
			"NOERROR aa; primary.shop.test. 1 IN A 10.77.0.11"},
		"stale snapshot": {"primary.shop.test.", dns.TypeA,
			func(s *Snapshot) { s.LastStoreContact = cluster.Instant(4999).Add(-time.Minute) }, "SERVFAIL"},
		"another zone with a stale snapshot": {"shop.example.", dns.TypeA,
			func(s *Snapshot) { s.LastStoreContact = cluster.Instant(0).Add(-time.Hour) }, "REFUSED"},
	} {
		t.Run(name, func(t *testing.T) {
			s := testSnapshot()
			if tt.when != nil {
				tt.when(&s)
			}
			m, _ := testZone().respond(query{msg: newQuery(tt.qname, tt.kind), receivedAt: 5000}, testZone().buildContents(&s))
			if got := formatResponse(m); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestRespond_NSRecordsListNodesByDefault(t *testing.T) {
	s := testSnapshot()
	m, _ := testZone().respond(query{msg: newQuery("shop.test.", dns.TypeNS), receivedAt: 1000}, testZone().buildContents(&s))
	if len(m.Answer) != 4 || len(m.Extra) != 4 {
		t.Errorf("default name servers: %s", formatResponse(m))
	}
	z := testZone()
	z.NameServers = []string{"ns1.example.org", "ns2.example.org."}
	m, _ = z.respond(query{msg: newQuery("shop.test.", dns.TypeNS), receivedAt: 1000}, z.buildContents(&s))
	if got, want := formatResponse(m), "NOERROR aa; shop.test. 1 IN NS ns1.example.org.; shop.test. 1 IN NS ns2.example.org."; got != want {
		t.Errorf("configured name servers:\ngot  %s\nwant %s", got, want)
	}
	if got := z.buildContents(&s).soa.Ns; got != "ns1.example.org." {
		t.Errorf("the SOA record names %s", got)
	}
}

func TestRespond_SRVRecordUsesConfiguredServiceName(t *testing.T) {
	s, z := testSnapshot(), testZone()
	z.SRVService = "edge"
	for name, want := range map[string]int{"_edge._tcp.primary.shop.test.": 1, "_mysql._tcp.primary.shop.test.": 0} {
		if m, _ := z.respond(query{msg: newQuery(name, dns.TypeSRV), receivedAt: 1000}, z.buildContents(&s)); len(m.Answer) != want {
			t.Errorf("%s: %s", name, formatResponse(m))
		}
	}
}

// A malformed or unsupported query gets the response code that the protocol requires. The reason is
// included if the client supports EDNS.
func TestRespond_RejectsInvalidQueries(t *testing.T) {
	s := testSnapshot()
	ours := testZone().buildContents(&s)
	for name, tt := range map[string]struct {
		change   func(*dns.Msg)
		from     *zoneContents
		want     string
		reason   rejectReason
		wantText string
	}{
		"before the first snapshot": {func(m *dns.Msg) {}, nil, "SERVFAIL", rejectStateUnknown,
			"this node has not yet read the current primary from the store"},
		"an update": {func(m *dns.Msg) { m.Opcode = dns.OpcodeUpdate }, ours, "NOTIMP", rejectUnsupported, ""},
		"a NOTIFY":  {func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify }, ours, "NOTIMP", rejectUnsupported, ""},
		"another class": {func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
			ours, "REFUSED", rejectWrongZone, ""},
		"no question": {func(m *dns.Msg) { m.Question = nil }, ours, "FORMERR", rejectMalformed, ""},
		"two questions": {func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) },
			ours, "FORMERR", rejectMalformed, ""},
		"a newer EDNS": {func(m *dns.Msg) { m.IsEdns0().SetVersion(1) }, ours, "BADSIG", rejectMalformed,
			""}, // BADVERS has the same number
	} {
		t.Run(name, func(t *testing.T) {
			q := newQuery("primary.shop.test.", dns.TypeA)
			q.SetEdns0(4096, false)
			tt.change(q)
			m, reason := testZone().respond(query{msg: q, receivedAt: 1000}, tt.from)
			if got := formatResponse(m); got != tt.want || reason != tt.reason {
				t.Errorf("got %s (%s), want %s (%s)", got, reason, tt.want, tt.reason)
			}
			edns := m.IsEdns0()
			if edns == nil || len(edns.Option) != 1 || edns.Option[0].(*dns.EDNS0_EDE).ExtraText != tt.wantText && tt.wantText != "" {
				t.Errorf("unexpected EDNS record in the response: %v", edns)
			}
			if _, err := m.Pack(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRespond_UsesEDNSOnlyIfRequested(t *testing.T) {
	s := testSnapshot()
	for name, kind := range map[string]uint16{"with records": dns.TypeA, "none": dns.TypeMX} {
		plain, _ := testZone().respond(query{msg: newQuery("primary.shop.test.", kind), receivedAt: 1000}, testZone().buildContents(&s))
		if plain.IsEdns0() != nil {
			t.Errorf("%s: the response uses EDNS, but the query did not", name)
		}
		q := newQuery("primary.shop.test.", kind)
		q.SetEdns0(4096, true)
		response, _ := testZone().respond(query{msg: q, receivedAt: 1000}, testZone().buildContents(&s))
		edns := response.IsEdns0()
		if edns == nil || edns.UDPSize() != maxUDPSize || !edns.Do() || len(edns.Option) != 0 {
			t.Errorf("%s: unexpected EDNS record in the response: %v", name, edns)
		}
	}
}

func TestRespond_TruncatesToSizeThatClientAccepts(t *testing.T) {
	z := testZone()
	var all []cluster.NodeName
	for i := range 100 {
		n := cluster.NodeName(fmt.Sprint("r", i))
		z.Nodes = append(z.Nodes, Node{n, netip.AddrFrom4([4]byte{10, 78, 0, byte(i)}), 3306})
		all = append(all, n)
	}

	s := testSnapshot()
	s.Replicas = all
	for name, tt := range map[string]struct {
		edns uint16 // 0 for no EDNS
		tcp  bool
		most int
	}{
		"by UDP":                         {0, false, 512},
		"by UDP, with EDNS":              {900, false, 900},
		"by UDP, with a large EDNS size": {65000, false, maxUDPSize},
		"by UDP, with an EDNS size below the minimum": {100, false, 512},
		"by TCP": {0, true, 65535},
	} {
		q := newQuery("replicas.shop.test.", dns.TypeA)
		if tt.edns != 0 {
			q.SetEdns0(tt.edns, false)
		}
		m, _ := z.respond(query{msg: q, overTCP: tt.tcp, receivedAt: 1000}, z.buildContents(&s))
		if wire, err := m.Pack(); err != nil || len(wire) > tt.most || m.Truncated == tt.tcp || len(m.Answer) == 0 {
			t.Errorf("%s: %d bytes of at most %d, truncated: %v, %d answers (%v)", name, len(wire), tt.most,
				m.Truncated, len(m.Answer), err)
		}
	}
}

func TestRespond_RotatesOrderOfReplicaAddresses(t *testing.T) {
	z, s := testZone(), testSnapshot()
	s.Replicas = []cluster.NodeName{"db1", "db2"}
	first := map[string]int{}
	for id := range uint16(10) {
		q := newQuery("replicas.shop.test.", dns.TypeA)
		q.Id = id
		m, _ := z.respond(query{msg: q, receivedAt: 1000}, z.buildContents(&s))
		first[m.Answer[0].(*dns.A).A.String()]++
		if len(m.Answer) != 2 {
			t.Fatal(formatResponse(m))
		}
	}
	if diff := cmp.Diff(map[string]int{"10.77.0.11": 5, "10.77.0.12": 5}, first); diff != "" {
		t.Error(diff)
	}
}

func TestRespond_HandlesZoneTransferRequests(t *testing.T) {
	s := testSnapshot()
	c := testZone().buildContents(&s)
	transfer := func(kind uint16, tcp bool, has uint32) []dns.RR {
		q := newQuery("shop.test.", kind)
		if has != 0 {
			q.Ns = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Name: "shop.test.", Rrtype: dns.TypeSOA, Class: dns.ClassINET},
				Serial: has}}
		}
		m, reason := testZone().respond(query{msg: q, overTCP: tcp, fromSecondary: true, receivedAt: 1000}, c)
		if m.Rcode != dns.RcodeSuccess || reason != "" {
			t.Errorf("%s: %s", dns.TypeToString[kind], formatResponse(m))
		}
		return m.Answer
	}

	fullZone := transfer(dns.TypeAXFR, true, 0)
	if n := len(fullZone); n < 10 || fullZone[0] != dns.RR(c.soa) || fullZone[n-1] != dns.RR(c.soa) {
		t.Errorf("AXFR: %v", fullZone)
	}

	// The transfer contains every record that queries can return.
	for name, records := range c.names {
		for _, rr := range records {
			if !slices.Contains(fullZone, rr) {
				t.Errorf("AXFR lacks %s at %s", rr, name)
			}
		}
	}

	for name, tt := range map[string]struct {
		got  []dns.RR
		want int
	}{
		"IXFR from an older serial":           {transfer(dns.TypeIXFR, true, 50), len(fullZone)},
		"IXFR from the current serial":        {transfer(dns.TypeIXFR, true, 51), 1},
		"IXFR from a newer serial":            {transfer(dns.TypeIXFR, true, 52), 1},
		"IXFR from before the serial wrapped": {transfer(dns.TypeIXFR, true, 1<<32-5), len(fullZone)},
		"IXFR by UDP":                         {transfer(dns.TypeIXFR, false, 50), 1},
	} {
		if len(tt.got) != tt.want {
			t.Errorf("%s: %d records, want %d", name, len(tt.got), tt.want)
		}
	}
}

func TestSnapshot_SerialChangesWhenContentsChange(t *testing.T) {
	type change = func(*Snapshot)
	for name, tt := range map[string]struct {
		before *Snapshot
		change change
		newest cluster.Revision
		want   uint32
	}{
		"first snapshot":      {nil, func(*Snapshot) {}, 51, 51},
		"nothing has changed": {&Snapshot{Serial: 40}, func(s *Snapshot) { s.LastStoreContact = 9 }, 51, 40},
		"another epoch":       {&Snapshot{Serial: 40}, func(s *Snapshot) { s.Epoch = 8 }, 51, 51},
		"another primary":     {&Snapshot{Serial: 40}, func(s *Snapshot) { s.Primary = "db2" }, 51, 51},
		"one replica removed": {&Snapshot{Serial: 40},
			func(s *Snapshot) { s.Replicas = s.Replicas[:1] }, 51, 51},
		"change without a new store revision": {&Snapshot{Serial: 51}, func(s *Snapshot) { s.Replicas = nil }, 51, 52},
		"the store was recreated":             {&Snapshot{Serial: 9000}, func(s *Snapshot) { s.Epoch = 8 }, 12, 9001},
		"the serial wraps":                    {&Snapshot{Serial: 1<<32 - 3}, func(s *Snapshot) { s.Epoch = 8 }, 1<<32 + 4, 4},
	} {
		s := testSnapshot()
		if tt.before != nil {
			serial := tt.before.Serial
			*tt.before = testSnapshot()
			tt.before.Serial = serial
		}
		tt.change(&s)
		if got := s.WithSerial(tt.before, tt.newest).Serial; got != tt.want {
			t.Errorf("%s: serial %d, want %d", name, got, tt.want)
		}
	}
}

// FuzzAnswer checks that every query gets a response that can be encoded and that contains no
// records of another zone.
func FuzzAnswer(f *testing.F) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeANY, dns.TypeAXFR, dns.TypeIXFR, dns.TypeSRV} {
		q := newQuery("primary.shop.test.", kind)
		q.SetEdns0(1000, true)
		wire, err := q.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire, false)
		f.Add(wire, true)
	}

	s := testSnapshot()
	c := testZone().buildContents(&s)
	f.Fuzz(func(t *testing.T, wire []byte, tcp bool) {
		q := new(dns.Msg)
		if q.Unpack(wire) != nil {
			t.Skip()
		}
		m, _ := testZone().respond(query{msg: q, overTCP: tcp, fromSecondary: tcp, receivedAt: 1000}, c)
		if _, err := m.Pack(); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
		for _, rr := range slices.Concat(m.Answer, m.Ns) {
			if !dns.IsSubDomain("shop.test.", rr.Header().Name) {
				t.Fatalf("%s: %s", q, rr)
			}
		}
	})
}
