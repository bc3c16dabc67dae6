package bgp_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
)

// sessionCase describes a speaker with one or two special options, which peers with one BIRD and
// one FRR. All cases use the host's addresses on lo.
type sessionCase struct {
	host             int  // the speaker's addresses are 10.79.1.<host> and fd79:1::<host>
	over6            bool // the sessions go over IPv6
	multihop         bool // the routers are behind another router
	as               uint32
	neighbor         func(*bgp.Neighbor)
	options          func(*bgp.Options)
	bird             string // BIRD configuration of the session
	frr              string // FRR configuration of the session; N stands for the neighbour
	frrAddressFamily string // FRR configuration of the address family
	// want lists the attributes that the routers must receive for each address, in BIRD's format.
	want map[netip.Addr][]string
	// wantError is the expected message if the session must not come up.
	wantError string
}

const wantMED = "BGP.med: 3999999995"

var sessionCases = map[string]sessionCase{
	"routers open the connection": {host: 21,
		neighbor: func(n *bgp.Neighbor) { n.Port = 1179 }, // nothing listens on this port
		options:  func(o *bgp.Options) { o.ListenPort = 179 },
		bird:     "passive off;", frr: "no neighbor N passive\n neighbor N timers connect 1",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.21"}}},
	"both ends connect": {host: 20,
		options: func(o *bgp.Options) { o.ListenPort = 1790 },
		bird:    "passive off; neighbor port 1790;",
		frr:     "no neighbor N passive\n neighbor N timers connect 1\n neighbor N port 1790",
		want:    map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.20"}}},
	"multihop with one router in between": {host: 22, multihop: true,
		neighbor: func(n *bgp.Neighbor) { n.Hops = 1 },
		bird:     "multihop 2;", frr: "neighbor N ebgp-multihop 2",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.22"}}},
	"TTL security": {host: 23,
		neighbor: func(n *bgp.Neighbor) { n.TTLSecurity = true },
		bird:     "ttl security on;", frr: "neighbor N ttl-security hops 1",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.23"}}},
	"TTL security with a router between": {host: 24, multihop: true,
		neighbor: func(n *bgp.Neighbor) { n.TTLSecurity, n.Hops = true, 1 },
		bird:     "multihop 2; ttl security on;", frr: "neighbor N ttl-security hops 2",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.24"}}},
	"routers of the same AS": {host: 25, as: 65000,
		options: func(o *bgp.Options) { o.LocalPref = 333 },
		bird:    "", frr: "",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.25",
			"BGP.local_pref: 333", "BGP.as_path: \n"}}},
	"over IPv6, with a password, TTL security and both families": {host: 26, over6: true,
		neighbor: func(n *bgp.Neighbor) { n.Password, n.TTLSecurity = "sesame", true },
		options:  func(o *bgp.Options) { o.NextHops = []netip.Addr{netip.MustParseAddr("10.79.1.26")} },
		bird:     `password "sesame"; ttl security on;`, frr: "neighbor N password sesame\n neighbor N ttl-security hops 1",
		frrAddressFamily: "address-family ipv6 unicast\n  neighbor N activate\n exit-address-family",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.26"},
			service6: {wantMED, "BGP.next_hop: fd79:1::26"}}},
	"both families over IPv4": {host: 27,
		options: func(o *bgp.Options) { o.NextHops = []netip.Addr{netip.MustParseAddr("fd79:1::27")} },
		bird:    "", frr: "",
		frrAddressFamily: "address-family ipv6 unicast\n  neighbor N activate\n exit-address-family",
		want: map[netip.Addr][]string{service4: {wantMED, "BGP.next_hop: 10.79.1.27"},
			service6: {wantMED, "BGP.next_hop: fd79:1::27"}}},
	"hop limit is too low": {host: 28, multihop: true,
		bird: "multihop 2;", frr: "neighbor N ebgp-multihop 2", wantError: "the "},
	"TTL security rejects a router in between": {host: 29, multihop: true,
		neighbor: func(n *bgp.Neighbor) { n.TTLSecurity = true },
		bird:     "multihop 2; ttl security off;", frr: "neighbor N ebgp-multihop 255", wantError: "the router does not respond"},
}

func (v sessionCase) localAddr() netip.Addr {
	if v.over6 {
		return netip.MustParseAddr(fmt.Sprintf("fd79:1::%d", v.host))
	}
	return netip.MustParseAddr(fmt.Sprintf("10.79.1.%d", v.host))
}

// routerAddrs returns the addresses of the BIRD and FRR routers.
func (v sessionCase) routerAddrs() (bird, frr netip.Addr) {
	switch {
	case v.multihop:
		return netip.MustParseAddr(bgptest.RemoteHostAddress), netip.MustParseAddr("10.79.2.7")
	case v.over6:
		return router6, netip.MustParseAddr("fd79:1::7")
	}
	return router4, netip.MustParseAddr("10.79.1.7")
}

func (v sessionCase) ownAS() uint32 {
	if v.as == 0 {
		return 65001
	}
	return v.as
}

func (v sessionCase) speakerOptions(w testEnv) bgp.Options {
	o := w.options()
	o.AS, o.RouterID, o.Neighbors = v.ownAS(), netip.MustParseAddr(fmt.Sprintf("10.79.1.%d", v.host)), nil
	o.Addresses = nil
	for _, a := range serviceAddrs {
		if v.want[a] != nil || a == service4 {
			o.Addresses = append(o.Addresses, a)
		}
	}

	bird, frr := v.routerAddrs()
	for _, at := range []netip.Addr{bird, frr} {
		n := bgp.Neighbor{Address: at, AS: 65000, LocalAddress: v.localAddr(), HoldTime: 9 * time.Second}
		if v.neighbor != nil {
			v.neighbor(&n)
		}
		o.Neighbors = append(o.Neighbors, n)
	}

	if v.options != nil {
		v.options(&o)
	}
	return o
}

// routerConfigs returns the BIRD and FRR configurations for the directly connected or the multihop
// routers.
func routerConfigs(far bool) (bird, frr string) {
	var protocols []string
	var neighbors, families strings.Builder
	for _, v := range sessionCases {
		if v.multihop != far {
			continue
		}
		at, source := v.routerAddrs()
		protocols = append(protocols, fmt.Sprintf("protocol bgp v%d from host { local %s as 65000; neighbor %s as %d; %s }",
			v.host, at, v.localAddr(), v.ownAS(), v.bird))
		with := func(text string) string { return strings.ReplaceAll(text, "N", v.localAddr().String()) }
		fmt.Fprintf(&neighbors, " neighbor %s remote-as %d\n neighbor %[1]s passive\n neighbor %[1]s update-source %[3]s\n %[4]s\n", v.localAddr(), v.ownAS(), source, with(v.frr))
		fmt.Fprintf(&families, " %s\n", with(v.frrAddressFamily))
	}

	// The test only inspects the received routes, so BIRD does not export them.
	bird = strings.ReplaceAll(bgptest.BIRDRouter(9, protocols...), "export all", "export none")
	frr = "frr defaults traditional\nrouter bgp 65000\n bgp router-id 10.79.1.7\n no bgp ebgp-requires-policy\n" +
		neighbors.String() + families.String() + "exit\n"
	return bird, frr
}

// Each option is tested against real routers. They must receive the expected attributes, and
// invalid sessions must not come up.
func TestBGPSpeaker_AppliesSessionOptions(t *testing.T) {
	t.Parallel()
	if !bgptest.RunIsolated(t) {
		return
	}
	w := testEnv{Topology: bgptest.NewInCurrentNamespace(t, 7, 8)}
	w.Router.RunIP(t, "addr add fd79:1::7/64 dev eth0 nodad")
	far := w.AddRemoteHost(t, 7)
	for _, v := range sessionCases {
		w.DB.RunIP(t, fmt.Sprintf("addr add 10.79.1.%d/24 dev eth0", v.host),
			fmt.Sprintf("addr add fd79:1::%d/64 dev eth0 nodad", v.host))
	}
	w.setAddressesPresent(t, true)
	birds, frrs := map[bool]bgptest.BIRD{}, map[bool]bgptest.FRR{}
	for isFar, h := range map[bool]*bgptest.Host{false: w.Router, true: far} {
		bird, frr := routerConfigs(isFar)
		birds[isFar] = h.StartBIRD(t, bird)
		listen := []string{"-l", "10.79.1.7", "-l", "fd79:1::7"}
		if isFar {
			listen = []string{"-l", "10.79.2.7"}
		}
		frrs[isFar] = h.StartFRR(t, frr, "", listen...)
	}

	generousBIRD := w.Router.StartBIRD(t, floodingRouterConfig(12_000))
	toGenerous := w.startFloodedEndpoint(t)
	speakers := map[string]*bgp.Endpoint{}
	for name, v := range sessionCases {
		s, _ := startSpeaker(t, v.speakerOptions(w))
		speakers[name] = bgp.Open("bgp", s)
	}
	for name, v := range sessionCases {
		t.Run(name, func(t *testing.T) {
			e := speakers[name]
			if v.wantError != "" {
				v.expectNoSession(t, e, birds[v.multihop], frrs[v.multihop])
				return
			}
			await(t, func() error { return e.EnsureStandbyState(t.Context()) })
			if err := e.Set(t.Context(), targetAtEpoch(5)); err != nil {
				t.Fatal(err)
			}
			for a, want := range v.want {
				await(t, func() error {
					output := birds[v.multihop].RunCommand(t, fmt.Sprintf("show route for %s/%d protocol v%d all", a, a.BitLen(), v.host))
					return checkContainsAll("BIRD", output, want)
				})
				await(t, func() error { return checkContainsAll("FRR", v.frrRouteInBIRDFormat(t, frrs[v.multihop], a), want) })
			}

			if err := e.DoPeriodicWork(t.Context(), targetAtEpoch(5)); err != nil {
				t.Errorf("Maintain with healthy sessions: %v", err)
			}
		})
	}

	t.Run("a router sends far too many routes", func(t *testing.T) { w.testRouteFlood(t, toGenerous, generousBIRD) })
}

func checkContainsAll(routerName, text string, want []string) error {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("the route in %s does not contain %q: %s", routerName, w, text)
		}
	}
	return nil
}

// frrRouteInBIRDFormat returns the attributes that FRR received for an address in this session, in
// BIRD's format.
func (v sessionCase) frrRouteInBIRDFormat(t *testing.T, frr bgptest.FRR, a netip.Addr) string {
	t.Helper()
	family := "ipv6"
	if a.Is4() {
		family = "ipv4"
	}
	var shown struct {
		Paths []struct {
			AS     struct{ String string } `json:"aspath"`
			Metric uint32
			Pref   uint32 `json:"locPrf"`
			Valid  bool
			Peer   struct {
				ID string `json:"peerId"`
			}
			Hops []struct{ IP string } `json:"nexthops"`
		}
	}

	text := frr.RunCommands(t, fmt.Sprintf("show bgp %s unicast %s/%d json", family, a, a.BitLen()))
	if err := json.Unmarshal([]byte(text), &shown); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	for _, p := range shown.Paths {
		if p.Peer.ID != v.localAddr().String() || !p.Valid {
			continue
		}
		path := p.AS.String
		if path == "Local" {
			path = ""
		}
		output := fmt.Sprintf("BGP.med: %d\nBGP.local_pref: %d\nBGP.as_path: %s\n", p.Metric, p.Pref, path)
		for _, h := range p.Hops {
			output += "BGP.next_hop: " + h.IP + "\n"
		}
		return output
	}

	return text
}

// expectNoSession checks that neither router establishes a session and that the endpoint reports
// the reason.
func (v sessionCase) expectNoSession(t *testing.T, e *bgp.Endpoint, bird bgptest.BIRD, frr bgptest.FRR) {
	t.Helper()
	one, two := v.routerAddrs()
	await(t, func() error {
		err := e.EnsureStandbyState(t.Context())
		if err == nil {
			return fmt.Errorf("the sessions came up unexpectedly")
		}
		for _, at := range []netip.Addr{one, two} {
			want := fmt.Sprintf("neighbour %s (AS 65000, we are AS %d) has no session: %s", at, v.ownAS(), v.wantError)
			if !strings.Contains(err.Error(), want) {
				return fmt.Errorf("%w, want an error containing %s", err, want)
			}
		}
		return nil
	})

	if output := bird.RunCommand(t, fmt.Sprintf("show protocols v%d", v.host)); strings.Contains(output, "Established") {
		t.Errorf("BIRD has a session: %s", output)
	}
	if output := frr.RunCommands(t, "show bgp neighbors "+v.localAddr().String()+" json"); strings.Contains(
		output, `"bgpState":"Established"`) {
		t.Errorf("FRR has a session: %s", output)
	}
}
