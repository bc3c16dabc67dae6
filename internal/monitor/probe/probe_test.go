package probe_test

import (
	"database/sql"
	"net"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/platform/dbtls"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// newTestProber returns a prober whose default timeouts are so long that only a server that never
// responds exceeds them.
func newTestProber(t *testing.T, target probe.Target) *probe.Prober {
	t.Helper()
	target.Node, target.User, target.Password = "db1", "probe", "secret"
	for _, d := range []*time.Duration{&target.HostTimeout, &target.PortTimeout,
		&target.ServerTimeout, &target.CustomQueryTimeout} {
		if *d == 0 {
			*d = dbtest.WaitTimeout
		}
	}
	p, err := probe.New(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// startServer starts a database server that has the probe account.
func startServer(t *testing.T) *dbtest.Server {
	t.Helper()
	s := dbtest.Start(t, dbtest.Options{})
	s.ExecUnlogged(t, "CREATE USER probe@'127.0.0.1' IDENTIFIED BY 'secret'")
	return s
}

func wantClass(t *testing.T, what string, r probe.Result, class probe.ResultClass) {
	t.Helper()
	if r.Class != class {
		t.Errorf("%s, %s: %s (%s), want %s", what, r.Layer, r.Class, r.Detail, class)
	}
}

// requireRawSocket skips the test if it cannot open a raw socket.
func requireRawSocket(t *testing.T, p *probe.Prober) {
	t.Helper()
	testsuite.RequireIntegration(t, "root")
	if r := p.Probe(t.Context(), detect.HostProbe); r.Class == probe.ClassLocalError {
		testsuite.SkipMissing(t, testsuite.Capabilities, "pinging needs root or CAP_NET_RAW: %s", r.Detail)
	}
}

func TestReadServerID_ReturnsIDOfReachedServer(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	target := probe.Target{Node: "db1", Address: loopback, Port: uint16(s.Port), User: "probe", Password: "secret",
		ServerTimeout: dbtest.WaitTimeout}
	id, r := probe.ReadServerID(t.Context(), target)
	wantClass(t, "with the right password", r, probe.ClassOK)
	if got := s.QueryValue(t, "SELECT @@global.server_id"); got != strconv.Itoa(int(id)) {
		t.Errorf("got server_id %d, want %s", id, got)
	}
	target.Password = "wrong"
	_, r = probe.ReadServerID(t.Context(), target)
	wantClass(t, "with a wrong password", r, probe.ClassAccessDenied)
}

func TestProbe_HealthyServerPassesAllProbeKinds(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port), CustomQuery: "SELECT @@global.read_only"})
	requireRawSocket(t, p)
	for round := range 2 {
		layers := p.ProbeKinds()
		if len(layers) != 4 {
			t.Fatalf("%d layers", len(layers))
		}
		for _, layer := range layers {
			r := p.Probe(t.Context(), layer)
			wantClass(t, "round "+strconv.Itoa(round), r, probe.ClassOK)
			if e, ok := r.ToDetectorResult(); !ok || e.ProbeOutcome != detect.Responded || e.Latency <= 0 || e.Sent != r.SentAt || !r.Responded() {
				t.Errorf("%s: evidence %+v", r.Layer, e)
			}
		}
	}

	if n := s.QueryValue(t, "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'probe'"); n != "2" {
		t.Errorf("got %s connections, want one for each of the two layers that log in", n)
	}
}

func TestProbe_TimesOutOnFrozenServerWhosePortIsOpen(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port), ServerTimeout: 20 * time.Millisecond})
	patient := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port)})
	before := connectionCount(t, s)
	s.Freeze(t)
	fresh := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port), ServerTimeout: 20 * time.Millisecond})
	for range 20 {
		for what, p := range map[string]*probe.Prober{"over a persistent connection": p, "over a new connection": fresh} {
			r := p.Probe(t.Context(), detect.ServerProbe)
			wantClass(t, what, r, probe.ClassTimeout)
			if e, ok := r.ToDetectorResult(); !ok || e.ProbeOutcome != detect.NoResponse || r.Responded() {
				t.Errorf("%s: evidence %+v", what, e)
			}
		}
	}

	wantClass(t, "frozen", patient.Probe(t.Context(), detect.PortProbe), probe.ClassOK)
	s.Unfreeze(t)
	wantClass(t, "thawed", patient.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)

	// Two probers sent twenty probes each while the server was frozen. Each query stayed pending
	// for two seconds, regardless of the number of probes.
	if n := connectionCount(t, s) - before; n >= 20 {
		t.Errorf("%d connections were queued up at the frozen server", n)
	}
}

func TestProbe_ReconnectsWhenTLSBecomesRequired(t *testing.T) {
	t.Parallel()
	mode := dbtls.Preferred
	// No certificate verifies against a CA file that does not exist.
	tls := &dbtls.Client{CA: t.TempDir() + "/ca.pem", Mode: func() dbtls.Mode { return mode }}
	p := newTestProber(t, probe.Target{Address: loopback, Port: uint16(startServer(t).Port), TLS: tls})
	wantClass(t, "before TLS is required", p.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
	mode = dbtls.Required
	if r := p.Probe(t.Context(), detect.ServerProbe); r.Class == probe.ClassOK {
		t.Error("the probe still uses its unverified connection")
	}
}

func connectionCount(t *testing.T, s *dbtest.Server) int {
	t.Helper()
	n, err := strconv.Atoi(s.QueryValue(t, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Connections'"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestProbe_DetectsCrashAndRestart(t *testing.T) {
	t.Parallel()
	s := dbtest.Start(t, dbtest.Options{Port: freePort(t)})
	s.ExecUnlogged(t, "CREATE USER probe@'127.0.0.1' IDENTIFIED BY 'secret'")
	p := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port)})
	wantClass(t, "up", p.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
	s.Kill(t)
	for _, layer := range []detect.ProbeKind{detect.ServerProbe, detect.PortProbe} {
		r := p.Probe(t.Context(), layer)
		wantClass(t, "killed", r, probe.ClassRefused)
		if e, ok := r.ToDetectorResult(); !ok || e.ProbeOutcome != detect.Refused || r.Responded() {
			t.Errorf("killed, %s: evidence %+v", layer, e)
		}
	}

	s.StartProcess(t)
	wantClass(t, "up again", p.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
	s.Stop(t)
	s.StartProcess(t)
	wantClass(t, "restarted between two probes", p.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
}

func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

func TestProbe_DistinguishesConnectionLimitFromDeadServer(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.ExecUnlogged(t, "CREATE USER app@'127.0.0.1'")
	held := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port)})
	wantClass(t, "at first", held.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
	clients := s.Client(t, "app", "")
	var conns []*sql.Conn
	for c, err := clients.Conn(t.Context()); err == nil; c, err = clients.Conn(t.Context()) {
		conns = append(conns, c)
	}
	if len(conns) == 0 {
		t.Fatal("no client could connect")
	}
	wantClass(t, "over a persistent connection", held.Probe(t.Context(), detect.ServerProbe), probe.ClassOK)
	late := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port)})
	r := late.Probe(t.Context(), detect.ServerProbe)
	wantClass(t, "over a new connection", r, probe.ClassTooManyConnections)
	if e, ok := r.ToDetectorResult(); !ok || e.ProbeOutcome != detect.NoResponse || !r.Responded() {
		t.Errorf("evidence %+v", e)
	}
	for _, c := range conns {
		c.Close()
	}
}

func TestProbe_ServerErrorCountsAsResponse(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port), CustomQuery: "SELECT * FROM nowhere.at_all"})
	r := p.Probe(t.Context(), detect.BusinessProbe)
	wantClass(t, "missing table without the privilege", r, probe.ClassAccessDenied)
	s.ExecUnlogged(t, "GRANT SELECT ON *.* TO probe@'127.0.0.1'")
	r = newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port), CustomQuery: "SELECT * FROM nowhere.at_all"}).Probe(
		t.Context(), detect.BusinessProbe)
	wantClass(t, "missing table with the privilege", r, probe.ClassServerError)
	s.ExecUnlogged(t, "DROP USER probe@'127.0.0.1'")
	p = newTestProber(t, probe.Target{Address: loopback, Port: uint16(s.Port)})
	r = p.Probe(t.Context(), detect.ServerProbe)
	wantClass(t, "missing account", r, probe.ClassAccessDenied)
	if e, ok := r.ToDetectorResult(); !ok || e.ProbeOutcome != detect.Responded {
		t.Errorf("evidence %+v", e)
	}
}

func TestNewProber_RejectsIncompleteTarget(t *testing.T) {
	for name, target := range map[string]probe.Target{
		"no address": {Port: 1, User: "u"},
		"no port":    {Address: loopback, User: "u"},
		"no user":    {Address: loopback, Port: 1},
	} {
		if _, err := probe.New(target); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
