package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136/dnstest"
	"github.com/baton-db/baton/internal/platform/clock"
)

// TestWhatIsShownOfTheLease: as the keeper has it, without waiting for its lock.
func TestWhatIsShownOfTheLease(t *testing.T) {
	l := reviewed()
	k := l.keeper
	k.extend, k.onTick, k.log = func(context.Context, cluster.Instant) error { return nil },
		func(cluster.Instant) {}, slog.New(slog.DiscardHandler)
	k.changed, k.kick = make(chan struct{}, 1), make(chan struct{}, 1)
	k.renew = func(context.Context, node.Renewal) (cluster.Revision, error) { return 60, nil }
	w := &window{}
	if w.Serving() != (public.Serving{}) {
		t.Error("something is held before there is a keeper")
	}
	w.keeper.Store(k)
	k.want(5, &node.ClusterCache{RecordRev: 51})
	before := clock.Now()
	k.once(t.Context(), k.next())
	s := w.Serving()
	if s.Epoch != 5 || s.Open || s.Until < before.Add(time.Second) {
		t.Errorf("after a renewal: %+v", s)
	}
	if err := k.OpenGate(t.Context(), 5); err != nil || !w.Serving().Open {
		t.Errorf("after opening: %+v, %v", w.Serving(), err)
	}
	k.mu.Lock() // while the gate is being extended, for instance
	s = w.Serving()
	k.mu.Unlock()
	if !s.Open {
		t.Errorf("meanwhile: %+v", s)
	}
	k.OnGateClosed()
	if w.Serving().Open {
		t.Error("the gate is shown as open after it was shut")
	}
	k.Latch(5)
	if s := w.Serving(); s.Until != 0 || s.Open {
		t.Errorf("after the fence: %+v", s)
	}
}

// listening is an agent that does nothing but answer on an address.
func listening(t *testing.T, http config.HTTP) (conditions <-chan string) {
	t.Helper()
	c := &config.Config{HTTP: http}
	a := &Agent{Options: Options{Config: c, Log: slog.New(slog.DiscardHandler)},
		events: make(chan event, 64), live: &api.Live{}}
	a.window.live, a.window.late = a.live, &a.lates
	a.people = a.newPeople()
	a.window.look.Store(&public.Observation{At: clock.Now(), Stale: time.Hour, Node: "db2",
		NotPrimary: "the primary is db1, this is db2"})
	ctx, stop := context.WithCancel(t.Context())
	done, told := make(chan struct{}), make(chan string, 1) // the newest
	go func() { defer close(done); a.answerPublicly(ctx, 10*time.Millisecond) }()
	go func() {
		l := reviewed()
		for {
			select {
			case e := <-a.events:
				e(l)
				select {
				case <-told:
				default:
				}
				told <- l.Conditions[cluster.HTTPNotListening].Detail
			case <-done:
				return
			}
		}
	}()

	t.Cleanup(func() { stop(); <-done })
	return told
}

func next(t *testing.T, told <-chan string) string {
	t.Helper()
	select {
	case s := <-told:
		return s
	case <-time.After(time.Minute):
		t.Fatal("nothing is told")
		return ""
	}
}

func TestAnAddressThatCannotBeListenedOnIsToldAndTriedAgain(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := taken.Addr().String()
	told := listening(t, config.HTTP{Listen: []string{at, "192.0.2.1:7482"}})
	for said := ""; !strings.Contains(said, at+": bind: address already in use") ||
		!strings.Contains(said, "192.0.2.1:7482: bind: cannot assign"); {
		said = next(t, told)
	}
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	for said := at; strings.Contains(said, at); {
		said = next(t, told)
	}
	r, err := http.Get("http://" + at + "/primary")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if body, _ := io.ReadAll(r.Body); r.StatusCode != 503 || string(body) != "no: the primary is db1, this is db2\n" {
		t.Errorf("answered %d %q", r.StatusCode, body)
	}
}

// certificate writes one for a node of that name on 127.0.0.1.
func certificate(t *testing.T, ca *pki.Authority, name string) config.TLS {
	t.Helper()
	pair, err := ca.Issue(name, []netip.Addr{netip.MustParseAddr("127.0.0.1")}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := config.TLS{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	if err := errors.Join(pair.Write(files.Cert, files.Key), os.WriteFile(files.CA, ca.Pair().Cert, 0o600)); err != nil {
		t.Fatal(err)
	}
	return files
}

func TestOverTLSOnlyThoseWithACertificateAreAnswered(t *testing.T) {
	ca, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own, guest := certificate(t, ca, "db2"), certificate(t, ca, "prometheus")
	secure, plain, err := publicTLS(&config.Config{HTTP: config.HTTP{TLS: own}})
	if err != nil {
		t.Fatal(err)
	}
	if plain {
		t.Error("others than those who speak TLS are answered")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Pair().Cert)
	pair, err := tls.LoadX509KeyPair(guest.Cert, guest.Key)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", secure)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if c.(*tls.Conn).Handshake() == nil {
				_, _ = c.Write([]byte("in"))
			}
			_ = c.Close()
		}
	}()
	shows := func(certs ...tls.Certificate) (by string, in bool) {
		c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{RootCAs: roots, Certificates: certs})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		said, _ := io.ReadAll(c)
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName, string(said) == "in"
	}
	if by, in := shows(pair); by != "db2" || !in {
		t.Errorf("with a certificate: %s, let in: %t", by, in)
	}
	if _, in := shows(); in {
		t.Error("one without a certificate is let in")
	}

	// A new one takes the place of the old one, and a broken one does not.
	other := certificate(t, ca, "db2-renewed")
	replace := func(cert, key string, at time.Time) {
		if err := errors.Join(os.Rename(key, own.Key), os.Rename(cert, own.Cert), os.Chtimes(own.Cert, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	replace(other.Cert, other.Key, time.Now().Add(time.Hour))
	if by, in := shows(pair); by != "db2-renewed" || !in {
		t.Errorf("after it was replaced: %s, let in: %t", by, in)
	}
	broken := filepath.Join(t.TempDir(), "broken")
	if err := os.WriteFile(broken, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Rename(broken, own.Cert),
		os.Chtimes(own.Cert, time.Now(), time.Now().Add(2*time.Hour))); err != nil {
		t.Fatal(err)
	}
	if by, in := shows(pair); by != "db2-renewed" || !in {
		t.Errorf("after it was broken: %s, let in: %t", by, in)
	}
	if _, _, err := publicTLS(&config.Config{HTTP: config.HTTP{TLS: own}}); err == nil || !strings.Contains(err.Error(), "load the certificate") {
		t.Errorf("from the start: %v", err)
	}
}

// TestADNSAddressThatIsTakenIsSaidAndTriedAgain: the agent goes on without it.
func TestADNSAddressThatIsTakenIsSaidAndTriedAgain(t *testing.T) {
	taken := dnsTaken(t)
	c := &config.Config{Node: "db1", Cluster: "shop",
		Nodes: []config.Node{{Name: "db1", Role: cluster.DataRole, Address: netip.MustParseAddr("127.0.0.1")}},
		DNS: config.DNS{Zone: "shop.test", Listen: []string{taken.addr}, Primary: "primary", Replicas: "replicas",
			TTL: time.Second, Stale: time.Minute}}
	a := &Agent{Options: Options{Config: c, Log: slog.New(slog.DiscardHandler)}, events: make(chan event, 64),
		live: &api.Live{}, names: endpointmgr.OpenZone(c, slog.New(slog.DiscardHandler))}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); a.answerDNS(ctx, 10*time.Millisecond) }()
	t.Cleanup(func() { stop(); <-done })
	l := reviewed()
	says := func() string {
		(<-a.events)(l)
		return l.Conditions[cluster.DNSNotListening].Detail
	}
	if got := says(); got == "" {
		t.Fatal("nothing is said of an address that is taken")
	}
	taken.release()
	for says() != "" {
	}
	m := new(dns.Msg)
	m.SetQuestion("primary.shop.test.", dns.TypeA)
	client := dns.Client{Timeout: time.Minute}
	if answer, _, err := client.Exchange(m, taken.addr); err != nil || answer.Rcode != dns.RcodeServerFailure {
		t.Errorf("before anything is known it answers %v (%v)", answer, err)
	}
}

// takenAddress is an address on which somebody else answers.
type takenAddress struct {
	addr    string
	release func()
}

func dnsTaken(t *testing.T) takenAddress {
	t.Helper()
	p, err := net.ListenPacket("udp", dnstest.Free(t).String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return takenAddress{p.LocalAddr().String(), func() { _ = p.Close() }}
}
