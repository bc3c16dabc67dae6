package frr

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
)

// runningConfig holds the relevant parts of FRR's running configuration.
type runningConfig struct {
	localAS     string // AS number as written in the configuration
	importCheck bool   // FRR announces only prefixes that are in its routing table
	networks    map[netip.Prefix]string
}

// frrStatus is a snapshot of FRR's configuration, routes and neighbours.
type frrStatus struct {
	config        runningConfig
	announcements map[netip.Addr]announcement
	routeProtocol map[netip.Addr]string // Protocol of each route, except BGP: FRR does not originate learned routes.
	neighbors     map[netip.Addr]neighbor
}

// checkWithdrawn returns an error if FRR still announces any of the addresses.
func (v frrStatus) checkWithdrawn() error {
	for a, p := range v.announcements {
		if p.active {
			return fmt.Errorf("FRR still announces address %s", a)
		}
	}
	return nil
}

// queryStatus reads the whole status in one vtysh run, because starting vtysh takes longer than the
// queries.
func (e *Endpoint) queryStatus(ctx context.Context) (frrStatus, error) {
	commands := []string{"show running-config bgpd"}
	for _, a := range e.o.Addresses {
		what, table := "ipv6", "ipv6"
		if a.Is4() {
			what, table = "ipv4", "ip"
		}
		commands = append(commands, fmt.Sprintf("show bgp %s unicast %s/%d json", what, a, a.BitLen()),
			fmt.Sprintf("show %s route %s/%d json", table, a, a.BitLen()))
	}

	text, err := e.runVtysh(ctx, true, append(commands, "show bgp neighbors json")...)
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		return frrStatus{}, fmt.Errorf("query FRR's BGP status: vtysh failed (check that FRR and its bgpd are running): %w", err)
	case err != nil:
		return frrStatus{}, fmt.Errorf("query FRR's BGP status: %w", err)
	}

	v := frrStatus{announcements: map[netip.Addr]announcement{}, routeProtocol: map[netip.Addr]string{}}
	config, after, _ := strings.Cut(text, "\n{")
	var ok bool
	if v.config, ok = parseRunningConfig(config); !ok {
		return frrStatus{}, errors.New("FRR has no `router bgp` in its default VRF (also check that bgpd is running)")
	}
	answers := json.NewDecoder(strings.NewReader("{" + after))
	for _, a := range e.o.Addresses {
		if v.announcements[a], err = readAnnouncement(answers); err != nil {
			return frrStatus{}, fmt.Errorf("parse FRR's BGP entry for %s: %w", a, err)
		}
		if v.routeProtocol[a], err = readRouteProtocol(answers); err != nil {
			return frrStatus{}, fmt.Errorf("read FRR's route to %s: %w", a, err)
		}
	}

	if v.neighbors, err = readNeighbors(answers); err != nil {
		return frrStatus{}, fmt.Errorf("parse FRR's neighbour list: %w", err)
	}
	if slices.ContainsFunc(e.o.Addresses, netip.Addr.Is6) {
		for at, n := range v.neighbors {
			n.ipv6Unroutable = n.lacksIPv6NextHop()
			v.neighbors[at] = n
		}
	}

	return v, nil
}

// parseRunningConfig parses the settings of the default VRF's BGP instance from FRR's running
// configuration. ok is false if there is no such instance.
func parseRunningConfig(text string) (r runningConfig, ok bool) {
	r = runningConfig{importCheck: true, networks: map[netip.Prefix]string{}}
	inside := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0] == "!":
		case line[0] != ' ': // an unindented line begins or ends a configuration block
			inside = len(words) >= 3 && words[0] == "router" && words[1] == "bgp" && !slices.Contains(words, "vrf") &&
				!slices.Contains(words, "view")
			if inside {
				r.localAS, ok = words[2], true
			}

		case !inside:
		case strings.Join(words, " ") == "no bgp network import-check":
			r.importCheck = false
		case words[0] == "network" && len(words) >= 2:
			if p, err := netip.ParsePrefix(words[1]); err == nil {
				r.networks[p] = ""
				if i := slices.Index(words, "route-map"); i > 0 && i+1 < len(words) {
					r.networks[p] = words[i+1]
				}
			}
		}
	}
	return r, ok
}

// announcement is FRR's BGP status for a prefix that this host announces.
type announcement struct {
	active       bool         // the path is valid and is the best path
	advertisedTo []netip.Addr // BGP neighbours to which the prefix was advertised
}

// neighborsThatReceived returns the wanted neighbours that have received the address with a usable
// next hop. If wanted is empty, all neighbours are considered.
func (v frrStatus) neighborsThatReceived(a netip.Addr, wanted []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(v.announcements[a].advertisedTo), func(n netip.Addr) bool {
		return a.Is6() && v.neighbors[n].ipv6Unroutable || len(wanted) > 0 && !slices.Contains(wanted, n)
	})
}

// readAnnouncement parses FRR's BGP entry for a prefix. The result is empty if FRR does not know
// the prefix.
func readAnnouncement(answers *json.Decoder) (found announcement, err error) {
	type peers map[string]json.RawMessage
	var shown struct {
		AdvertisedTo peers `json:"advertisedTo"`
		Paths        []struct {
			AdvertisedTo peers `json:"advertisedTo"` // FRR uses this field when it advertises several paths (addpath-tx)

			Valid    bool `json:"valid"`
			Sourced  bool `json:"sourced"`
			Local    bool `json:"local"`
			BestPath struct {
				Overall bool `json:"overall"`
			} `json:"bestpath"`
		} `json:"paths"`
	}

	if err := answers.Decode(&shown); err != nil {
		return announcement{}, err
	}
	advertisedTo := shown.AdvertisedTo
	for _, p := range shown.Paths {
		if p.Valid && p.Sourced && p.Local && p.BestPath.Overall {
			found.active = true
			if advertisedTo == nil {
				advertisedTo = p.AdvertisedTo
			}
		}
	}

	for n := range advertisedTo {
		if addr, err := netip.ParseAddr(n); err == nil && found.active {
			found.advertisedTo = append(found.advertisedTo, addr)
		}
	}

	return found, nil
}

// readRouteProtocol decodes FRR's routes for one prefix, and returns the protocol that provides the
// route. It returns "" if there is no route to exactly that prefix, or only one learned through
// BGP.
func readRouteProtocol(answers *json.Decoder) (protocol string, err error) {
	var shown map[string][]struct {
		Protocol string `json:"protocol"`
	}
	if err := answers.Decode(&shown); err != nil {
		return "", err
	}
	for _, routes := range shown {
		for _, r := range routes {
			if r.Protocol != "bgp" {
				return r.Protocol, nil
			}
		}
	}
	return "", nil
}

// neighbor is one entry in the output of `show bgp neighbors json`.
type neighbor struct {
	RemoteAS           asNumber `json:"remoteAs"`
	LocalAS            asNumber `json:"localAs"`
	State              string   `json:"bgpState"`
	ShutDown           bool     `json:"adminShutDown"`
	ResetReason        string   `json:"lastResetDueTo"`
	NotificationReason string   `json:"lastNotificationReason"`
	BFD                *bfdInfo `json:"peerBfdInfo"`
	// The IPv6 next hops advertised to the neighbour: the global address and the link-local
	// address.
	IPv6NextHop          string                     `json:"nexthopGlobal"`
	IPv6LinkLocalNextHop string                     `json:"nexthopLocal"`
	Families             map[string]json.RawMessage `json:"addressFamilyInfo"`

	ipv6Unroutable bool // the neighbour cannot route the IPv6 addresses that it receives
}

// lacksIPv6NextHop reports whether FRR has no IPv6 next hop in the BGP session. FRR 8.4 chooses the
// link's IPv6 address as next hop when the session starts. If the link has no IPv6 address then,
// FRR uses the IPv4-mapped address until the session ends, regardless of any route-map. Routers
// accept that next hop but cannot route to it.
func (n neighbor) lacksIPv6NextHop() bool {
	hop, err := netip.ParseAddr(n.IPv6NextHop)
	if err != nil || n.State != "Established" || n.Families["ipv6Unicast"] == nil {
		return false
	}
	link, err := netip.ParseAddr(n.IPv6LinkLocalNextHop)
	return (hop.Is4In6() || hop.IsUnspecified()) && (err != nil || link.IsUnspecified())
}

// asNumber is an AS number as FRR prints it: a JSON number, or a string if the instance uses
// `as-notation dot` or `dot+`.
type asNumber string

// UnmarshalJSON accepts both a number and a string.
func (a *asNumber) UnmarshalJSON(text []byte) error {
	*a = asNumber(strings.Trim(string(text), `"`))
	return nil
}

type bfdInfo struct {
	Status string `json:"status"`
}

// readNeighbors parses FRR's list of neighbours.
func readNeighbors(answers *json.Decoder) (map[netip.Addr]neighbor, error) {
	var shown map[string]json.RawMessage
	if err := answers.Decode(&shown); err != nil {
		return nil, err
	}
	found := map[netip.Addr]neighbor{}
	for name, raw := range shown {
		addr, err := netip.ParseAddr(name)
		if err != nil {
			continue // skip entries that are not neighbours, and neighbours identified by interface name
		}
		var n neighbor
		if err := json.Unmarshal(raw, &n); err != nil {
			return nil, fmt.Errorf("neighbour %s: %w", name, err)
		}
		found[addr] = n
	}
	return found, nil
}

// checkNeighbors returns the problems of the configured neighbours, or nil. If none are configured,
// one healthy neighbour is enough.
func (e *Endpoint) checkNeighbors(peers map[netip.Addr]neighbor) error {
	if len(e.o.Neighbors) > 0 {
		var errs []error
		for _, n := range e.o.Neighbors {
			p, ok := peers[n]
			if !ok {
				errs = append(errs, fmt.Errorf("FRR has no neighbour %s", n))
				continue
			}
			errs = append(errs, p.checkSession(n))
		}
		return endpoint.JoinErrors(errs)
	}

	if len(peers) == 0 {
		return errors.New("FRR has no neighbours")
	}
	var errs []error
	for _, n := range slices.SortedFunc(maps.Keys(peers), netip.Addr.Compare) {
		err := peers[n].checkSession(n)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return endpoint.JoinErrors(errs)
}

// checkSession returns the problem with the neighbour's session, or nil if it is healthy.
func (n neighbor) checkSession(at netip.Addr) error {
	label := fmt.Sprintf("neighbour %s (AS %s, we are AS %s)", at, n.RemoteAS, n.LocalAS)
	switch {
	case n.ShutDown:
		return fmt.Errorf("%s is shut down in FRR's configuration", label)
	case n.State == "Established" && n.BFD != nil && n.BFD.Status == "Down":
		return fmt.Errorf("%s: BFD is down: check that it is enabled at both ends and that bfdd is running", label)
	case n.ipv6Unroutable:
		return fmt.Errorf("%s: FRR has no next hop for IPv6 in this session, because the session started before this host had an IPv6 address on that link: when it has one, run `clear bgp %s`", label, at)
	case n.State == "Established":
		return nil
	}

	// Report the last reset reason, because the session state keeps changing between polls.
	reason := n.ResetReason
	if n.NotificationReason != "" {
		reason += ", " + n.NotificationReason
	}
	if reason == "BGP Notification send, Cease/Unspecific" { // the local FRR sent this notification: FRR 10 refuses to start such a session
		return fmt.Errorf("%s has no session because the local FRR closes it: usually the session is configured for IPv6 but this host has no IPv6 address on that link; see FRR's log", label)
	}
	return fmt.Errorf("%s has no session; FRR's last reset reason is %q: check that the router has this host as a neighbour, with matching AS numbers and password", label, reason)
}
