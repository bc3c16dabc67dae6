package endpointmgr

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// birdConfig returns the BIRD configuration of a router at 10.79.1.N with one session. Each router
// is a separate BIRD process, because BIRD has only one session per neighbour.
func birdConfig(at int, session string) string {
	return fmt.Sprintf("log stderr all;\nrouter id %s;\nprotocol device {}\nprotocol bgp { local 10.79.1.%d as 65000; %s; strict bind on; passive on; connect delay time 1; error wait time 1, 1; ipv4 { import all; export none; }; }\n",
		bgptest.RouterAddress, at, session)
}

const (
	wrongASSession       = "neighbor 10.79.1.2 as 64999"
	wrongPasswordSession = `neighbor 10.79.1.2 as 65001; password "abracadabra"`
	wrongHostSession     = "neighbor 10.79.1.99 as 65001"
	validSession         = `neighbor 10.79.1.2 as 65001; password "hunter2-session"`
)

// Real routers expect another AS or password, or do not know this host. Each is named in the
// status, the log, the timeline and the condition, both with the built-in BGP speaker and with FRR.
// Sessions are retried: a router that is fixed routes clients here, and the problems of the others
// are still reported.
func TestBGP_RefusedSessionIsReportedAndRetried(t *testing.T) {
	for _, program := range []string{"bird", "birdc", "zebra", "bgpd", "vtysh"} {
		endpointtest.FindProgram(t, program, "/usr/lib/frr")
	}
	if !bgptest.RunIsolated(t) {
		return
	}
	rig := bgptest.NewInCurrentNamespace(t, 3, 4, 5, 13, 14, 15)
	rig.DB.SetAddressesPresent(t, []netip.Addr{netip.MustParseAddr("10.99.0.50")}, true)
	fixed := map[string]bgptest.BIRD{}
	for name, first := range map[string]int{"bgp": 3, "frr": 13} {
		rig.Router.StartBIRD(t, birdConfig(first, wrongASSession))
		fixed[name] = rig.Router.StartBIRD(t, birdConfig(first+1, wrongPasswordSession))
		rig.Router.StartBIRD(t, birdConfig(first+2, wrongHostSession))
	}

	frr := rig.DB.StartFRR(t, `frr defaults traditional
router bgp 65001
 bgp router-id 10.79.1.22
 no bgp ebgp-requires-policy
 neighbor R peer-group
 neighbor R remote-as 65000
 neighbor R timers connect 1
 neighbor 10.79.1.13 peer-group R
 neighbor 10.79.1.14 peer-group R
 neighbor 10.79.1.14 password hunter2-session
 neighbor 10.79.1.15 peer-group R
exit
`, "")

	for name, r := range map[string]refusalCase{
		"bgp": {
			endpoint: "bgp: {as: 65001, router_id: 10.79.1.2, neighbors: [{address: 10.79.1.3, as: 65000}, {address: 10.79.1.4, as: 65000, password_file: session}, {address: 10.79.1.5, as: 65000}]}",
			wantErrors: []string{
				"neighbour 10.79.1.3 (AS 65000, we are AS 65001) has no session: the router reported: bad peer AS: the AS numbers configured at the two ends do not match",
				"neighbour 10.79.1.5 (AS 65000, we are AS 65001) has no session: the router closed the connection without a reason: check that it has this host as a neighbour",
			},
			wantUntilFixed: "neighbour 10.79.1.4 (AS 65000, we are AS 65001) has no session: the router does not respond", fixedHost: 4,
		},
		"frr": {
			endpoint: fmt.Sprintf("frr: {vtysh: [%s], neighbors: [10.79.1.13, 10.79.1.14, 10.79.1.15]}",
				strings.Join(frr.Vtysh, ", ")),
			wantErrors: []string{
				"neighbour 10.79.1.13 (AS 65000, we are AS 65001) has no session; FRR's last reset reason is \"BGP Notification received, OPEN Message Error/Bad Peer AS\"",
				"neighbour 10.79.1.15 (AS 65000, we are AS 65001) has no session; FRR's last reset reason is \"Waiting for peer OPEN\": check that the router has this host as a neighbour, with matching AS numbers and password",
			},
			wantUntilFixed: "neighbour 10.79.1.14 (AS 65000, we are AS 65001) has no session; FRR's last reset reason is \"Waiting for peer OPEN\": check that the router has this host as a neighbour, with matching AS numbers and password", fixedHost: 14,
		},
	} {
		r.fix = func(t *testing.T) { fixed[name].Configure(t, birdConfig(r.fixedHost, validSession)) }
		t.Run(name, func(t *testing.T) { t.Parallel(); r.checkReported(t) })
	}
}

// refusalCase is an endpoint that all routers refuse until one of them is fixed.
type refusalCase struct {
	endpoint       string
	wantErrors     []string // expected messages about the routers that stay misconfigured
	wantUntilFixed string   // expected message about the router that is fixed later
	fixedHost      int      // last octet of that router's address
	fix            func(t *testing.T)
}

func (r refusalCase) checkReported(t *testing.T) {
	d := startOnStandby(t, map[string]string{"session": "hunter2-session"},
		"  - {name: road, check: 250ms, timeout: 1s, "+r.endpoint+"}\naddresses: [{address: 10.99.0.50, interface: lo}]\n")
	status := func() string { return d.status("road") }
	contains := func(where func() string, also ...string) func() string {
		return func() string {
			for _, want := range append(also, r.wantErrors...) {
				if text := strings.ReplaceAll(where(), `\"`, `"`); !strings.Contains(text, want) {
					return fmt.Sprintf("%q, want it to contain %q", text, want)
				}
			}
			return ""
		}
	}
	expect := func(what string, where func() string, also ...string) {
		t.Helper()
		if missing := contains(where, also...)(); missing != "" {
			t.Errorf("%s: %s", what, missing)
		}
	}
	d.waitUntil(t, contains(status, "is not ready to point to this node, because enter standby: ", r.wantUntilFixed))
	d.becomePrimary()
	d.waitUntil(t, contains(status, "10.99.0.50 has not been advertised to any router: ", r.wantUntilFixed))
	history := func() string { return d.endpointEvents("road") }
	expect("the log", d.log.String, "endpoint=road", r.wantUntilFixed)
	expect("the timeline", history, "failed: ", r.wantUntilFixed)

	condition := d.condition()
	expect("the condition", func() string { return condition }, r.wantUntilFixed)

	r.fix(t)
	d.waitUntil(t, contains(status, "points to db1, but reports a problem: maintain endpoint: "))
	if text := status(); strings.Contains(text, r.wantUntilFixed) {
		t.Errorf("the fixed router is still reported: %s", text)
	}
	if text := history(); !strings.Contains(text, "ok: ") ||
		!strings.Contains(text, fmt.Sprintf("10.79.1.%d: 10.99.0.50", r.fixedHost)) {
		t.Errorf("the timeline does not name the router that received the route: %s", text)
	}
	expect("the timeline of the settled endpoint",
		func() string { return d.stepEvents(timeline.EndpointStatusStep("road")) }, "failed: maintain endpoint: ")
	expect("the log of the settled endpoint", d.log.String, "maintain endpoint: ")
	if all := d.log.String() + condition + status() + history(); strings.Contains(all, "hunter2") {
		t.Errorf("a password is shown: %s", all)
	}
}
