package rfc2136_test

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136/dnstest"
)

// testExplainsRejections checks that each rejection is explained, although the name servers use
// different response codes for the same cause.
func testExplainsRejections(t *testing.T, s *dnstest.Server, kind, db string) {
	type wantByServer map[string]string // expected error text by server kind
	cases := map[string]struct {
		change func(*rfc2136.Options)
		want   wantByServer
	}{
		"a wrong secret": {func(o *rfc2136.Options) { o.Key.Secret = encodeSecret("not what the server has got.....") }, wantByServer{
			"bind":     "authenticate with TSIG key baton at ADDR: BADSIG: the server's key with that name has a different secret or algorithm: compare dns.secret_file",
			"knot":     "BADSIG: the server's key with that name has a different secret",
			"powerdns": "NOTAUTH: the server rejected key baton because the name, algorithm or secret does not match"}},
		"a wrong algorithm": {func(o *rfc2136.Options) { o.Key.Algorithm = "hmac-sha512" }, wantByServer{
			"bind":     "BADKEY: the server has no key baton with algorithm hmac-sha512",
			"knot":     "BADKEY: the server has no key baton with algorithm hmac-sha512",
			"powerdns": "NOTAUTH: the server rejected key baton because the name, algorithm"}},
		"an unknown key": {func(o *rfc2136.Options) { o.Key.Name = "nobody" }, wantByServer{
			"bind":     "authenticate with TSIG key nobody at ADDR: BADKEY: the server has no key nobody with algorithm hmac-sha256, or the key may not update zone shop.test: create or authorize the key on the server",
			"knot":     "BADKEY: the server has no key nobody",
			"powerdns": "NOTAUTH: the server rejected key nobody"}},
		"a key without update permission": {func(o *rfc2136.Options) {
			o.Key.Name,
				o.Key.Secret = "stranger", testZone().UnprivilegedKey.Secret
		}, wantByServer{
			"bind":     "update db.shop.test at ADDR: REFUSED: the server does not allow key stranger to update db.shop.test (A, AAAA, CNAME) and _baton.db.shop.test (TXT): grant this permission for zone shop.test",
			"knot":     "BADKEY: the server has no key stranger with algorithm hmac-sha256, or the key may not update zone shop.test",
			"powerdns": "REFUSED: the server does not allow key stranger to update db.shop.test"}},
		"an unknown zone": {func(o *rfc2136.Options) { o.Zone, o.Name = "crm.test", "db.crm.test" }, wantByServer{
			"bind":     "look up _baton.db.crm.test at ADDR: REFUSED: the server does not serve zone crm.test, or does not allow key baton to query it: dns.servers must list",
			"knot":     "REFUSED: the server does not serve zone crm.test",
			"powerdns": "REFUSED: the server does not serve zone crm.test"}},
		"a name outside of the zone": {func(o *rfc2136.Options) { o.Name = "db.fixed.test" }, wantByServer{
			"bind":     "update db.fixed.test at ADDR: NOTZONE: db.fixed.test is not in zone shop.test: correct dns.zone or dns.name",
			"knot":     "authenticate with TSIG key baton at ADDR: BADKEY: the server has no key baton with algorithm hmac-sha256, or the key may not update zone shop.test", // Knot does not allow the key to query that zone
			"powerdns": "NOTZONE: db.fixed.test is not in zone shop.test"}},
		"a read-only zone": {func(o *rfc2136.Options) { o.Zone, o.Name = "fixed.test", "db.fixed.test" }, wantByServer{
			"bind":     "REFUSED: the server does not allow key baton to update db.fixed.test",
			"knot":     "BADKEY: the server has no key baton with algorithm hmac-sha256, or the key may not update zone fixed.test",
			"powerdns": "REFUSED: the server does not allow key baton to update db.fixed.test"}},
		"clock skew": {func(o *rfc2136.Options) {
			o.WallClock = func() time.Time { return time.Now().Add(-time.Hour) }
		}, wantByServer{
			"bind":     "BADTIME: the clocks of this host and of the server differ by more than five minutes (by 1h0m",
			"knot":     "BADTIME: the clocks of this host and of the server differ by more than five minutes (by 1h0m",
			"powerdns": "NOTAUTH: the server rejected key baton"}},
	}

	for name, tt := range cases {
		o := testOptions(db, s.Addr)
		tt.change(&o)
		err := open(t, o).Set(t.Context(), db1(1))
		var refused *rfc2136.RefusedError
		want := strings.ReplaceAll(tt.want[kind], "ADDR", s.Addr.String())
		if !errors.As(err, &refused) || !strings.Contains(normalizeTestName(err.Error()), want) {
			t.Errorf("%s: got %v\nwant an error containing %q", name, err, want)
		}
		if err != nil && strings.Contains(err.Error(), o.Key.Secret) {
			t.Errorf("%s: the error reveals the secret", name)
		}
	}

	if got := queryRecords(t, s, db, dns.TypeA); got != "" {
		t.Errorf("the zone contains %s", got)
	}
}

func TestSet_ExplainsUnwritableJournal(t *testing.T) {
	t.Parallel()
	s := dnstest.StartBIND(t, testZone())
	if err := os.Mkdir(filepath.Join(s.Dir, "zone.jnl"), 0o700); err != nil {
		t.Fatal(err)
	}
	err := open(t, testOptions("db", s.Addr)).Set(t.Context(), db1(1))
	if want := "SERVFAIL: the server failed to process the request, see its log"; err == nil ||
		!strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error containing %q", err, want)
	}
}

func TestOpen_RejectsInvalidSecretWithoutLeakingIt(t *testing.T) {
	for _, text := range []string{"hunter2!", "", "key \"baton\" { secret \"aGk=\"; };"} {
		o := testOptions("db", netip.MustParseAddrPort("127.0.0.1:53"))
		o.Key.Secret = text
		_, err := rfc2136.Open("shop-db", o)
		if err == nil || !strings.Contains(err.Error(), "the secret of TSIG key baton is not base64") ||
			text != "" && strings.Contains(err.Error(), text) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// startFakeServer starts a DNS server that signs with the given secret and lets the test modify
// each response.
func startFakeServer(t *testing.T, secret string, change func(answer *dns.Msg)) netip.AddrPort {
	t.Helper()
	addr, k := dnstest.FreeAddr(t), testKey()
	started, ended := make(chan struct{}), make(chan error, 1)
	server := &dns.Server{Addr: addr.String(), Net: "tcp", NotifyStartedFunc: func() { close(started) },
		TsigSecret:    map[string]string{k.Name + ".": secret},
		MsgAcceptFunc: func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept },
		Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			m := new(dns.Msg)
			m.SetReply(q)
			m.SetTsig(k.Name+".", k.Algorithm+".", 300, time.Now().Unix())
			change(m)
			_ = w.WriteMsg(m)
		})}

	go func() { ended <- server.ListenAndServe() }()
	select {
	case <-started:
	case err := <-ended:
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = server.Shutdown()
		<-ended
	})
	return addr
}

func TestEndpoint_RejectsUntrustedResponses(t *testing.T) {
	authoritative := func(m *dns.Msg) { m.Authoritative = true }
	for name, tt := range map[string]struct {
		with   string // the server's secret; empty for the correct one
		change func(*dns.Msg)
		want   string
	}{
		"unsigned response": {"", func(m *dns.Msg) { m.Authoritative, m.Extra = true, nil },
			"it is not signed with key baton, so it cannot be trusted"},
		"response signed with another secret": {testZone().UnprivilegedKey.Secret, authoritative,
			"read the response from DNS server ADDR: dns: bad signature"},
		"non-authoritative response": {"", func(*dns.Msg) {}, "ADDR is not authoritative for zone shop.test"},
		"response with a wrong ID": {"", func(m *dns.Msg) { m.Id, m.Extra = m.Id+1, nil },
			"wait for the response from DNS server ADDR: the received message does not match the request"},
	} {
		t.Run(name, func(t *testing.T) {
			with := testKey().Secret
			if tt.with != "" {
				with = tt.with
			}
			addr := startFakeServer(t, with, tt.change)
			e := open(t, testOptions("db", addr))
			_, observeErr := e.Observe(t.Context())
			want := strings.ReplaceAll(tt.want, "ADDR", addr.String())
			for what, err := range map[string]error{"observe": observeErr, "set": e.Set(t.Context(), db1(1))} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%s: got %v, want an error containing %q", what, err, want)
				}
			}
		})
	}
}

func TestSet_FallsBackToNextServer(t *testing.T) {
	t.Parallel()
	healthy, frozen := dnstest.StartBIND(t, testZone()), dnstest.StartKnot(t, testZone())
	frozen.Freeze(t)
	closedPort := dnstest.FreeAddr(t)
	e := open(t, testOptions("db", closedPort, frozen.Addr, healthy.Addr))
	for tries := 1; ; tries++ { // on a busy machine, a server's share of one second may be too short
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		err := e.Set(ctx, db1(1))
		cancel()
		if err == nil {
			break
		}
		if tries == 20 {
			t.Fatal(err)
		}
	}

	if got := queryRecords(t, healthy, "db", dns.TypeA); got != "db.shop.test. 5 IN A 10.77.0.11" {
		t.Errorf("the zone contains %s", got)
	}
	err := open(t, testOptions("db", closedPort, closedPort)).Set(t.Context(), db1(2))
	if want := "connection refused; connect to DNS server"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("with no server listening: got %v, want an error containing %q", err, want)
	}
}
