package nginx_test

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/proxy/nginx"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// nginx checks each file in Set, in a stream block and in an http block.
func TestSet_WritesServerParameters(t *testing.T) {
	const header = "# Baton keeps this file (endpoint proxy of cluster shop): a change by hand is undone.\n"
	servers := []tmpl.Server{
		{Node: "web1", Address: netip.MustParseAddr("127.0.0.1"), Port: 1},
		{Node: "web2", Address: netip.MustParseAddr("127.0.0.2"), Port: 1},
		{Node: "web3", Address: netip.MustParseAddr("::1"), Port: 1},
	}
	for name, tt := range map[string]struct {
		parameters nginx.ServerParameters
		port       int
		want       string
	}{
		// A different text would reload every nginx after an upgrade.
		"none": {want: "    server 127.0.0.2:1;\n"},
		"one server": {
			parameters: nginx.ServerParameters{Weights: map[cluster.NodeName]int{"web1": 5, "web2": 3}, FailureLimit: &nginx.FailureLimit{}},
			want:       "    server 127.0.0.2:1 weight=3 max_fails=0 fail_timeout=0s;\n"},
		"backup servers on another port": {
			parameters: nginx.ServerParameters{Backup: true, Weights: map[cluster.NodeName]int{"web1": 5, "web2": 3},
				FailureLimit: &nginx.FailureLimit{MaxFails: 3, Timeout: 90 * time.Second}},
			port: 2,
			want: "    server 127.0.0.2:2 weight=3 max_fails=3 fail_timeout=90s;\n" +
				"    server 127.0.0.1:2 weight=5 max_fails=3 fail_timeout=90s backup;\n" +
				"    server [::1]:2 max_fails=3 fail_timeout=90s backup;\n"},
	} {
		for kind, blocks := range map[string]string{"stream": streamConf, "http": httpConf} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				p := newTestNginx(t, blocks)
				e := p.open(func(o *nginx.Options) { o.Servers, o.Port, o.Parameters = servers, tt.port, tt.parameters })
				if err := e.Set(t.Context(), targetOf("web2", netip.MustParseAddrPort("127.0.0.2:1"), 1)); err != nil {
					t.Fatal(err)
				}
				want := header + "upstream shop {\n" + tt.want + "}\n"
				if got, err := os.ReadFile(p.file()); string(got) != want {
					t.Errorf("the file contains (%v):\n%s\nwant:\n%s", err, got, want)
				}
			})
		}
	}
}

func TestBackupServers_ReceiveRequestsOnlyIfTargetFails(t *testing.T) {
	at := map[cluster.NodeName]netip.AddrPort{"dead": netip.MustParseAddrPort("127.0.0.1:1"),
		"web2": startNamedServer(t, "web2"), "web3": startNamedServer(t, "web3")}
	// The workers of nginx balance independently of each other, and so may be one round apart.
	const rounds, weight = 10, 4
	p := newTestNginx(t, httpConf).start()
	o := p.options(at)
	o.Parameters = nginx.ServerParameters{Backup: true, Weights: map[cluster.NodeName]int{"web3": weight}}
	e, err := nginx.Open("proxy", o)
	if err != nil {
		t.Fatal(err)
	}
	countResponses := func(target cluster.NodeName, epoch cluster.Epoch) map[string]int {
		if err := e.Set(t.Context(), targetOf(target, at[target], epoch)); err != nil {
			t.Fatal(err)
		}
		count := map[string]int{}
		for range rounds * (weight + 1) {
			count[p.respondingServer()]++
		}
		return count
	}

	if got := countResponses("web2", 1); len(got) != 1 || got["web2"] == 0 {
		t.Errorf("with the working target web2, the responses came from %v", got)
	}
	if got := countResponses("dead", 2); len(got) != 2 || got["web2"] < rounds-2 || got["web2"] > rounds+2 || got["web3"] == 0 {
		t.Errorf("with a target that refuses connections, the responses came from %v, want web2 and web3 in the ratio 1 to %d", got, weight)
	}
}

func TestObserve_DetectsChangedServerParameters(t *testing.T) {
	p := newTestNginx(t, httpConf).start()
	withWeight := func(weight int) *nginx.Endpoint {
		return p.open(func(o *nginx.Options) {
			o.Parameters = nginx.ServerParameters{Backup: true, Weights: map[cluster.NodeName]int{"db1": weight}}
		})
	}
	target := unreachableTarget("db1", 1)
	setAndRead := func(e *nginx.Endpoint) string {
		t.Helper()
		err := errors.Join(e.Set(t.Context(), target), endpointtest.Verify(t.Context(), "proxy", e, target))
		text, readErr := os.ReadFile(p.file())
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	e := withWeight(5)
	written := setAndRead(e)
	if err := os.WriteFile(p.file(), []byte(strings.Replace(written, " backup", "", 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) {
		t.Errorf("after an operator removed the backup parameter, Observe() = %s, %v", got, err)
	}
	if got := setAndRead(e); got != written {
		t.Errorf("the repaired file contains:\n%s", got)
	}
	if got := setAndRead(withWeight(7)); got != strings.Replace(written, "weight=5", "weight=7", 1) || got == written {
		t.Errorf("after the configured weight changed, the file contains:\n%s", got)
	}
}
