package advise

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Facts are what is known of a cluster. What is zero is not known, and a usual value stands
// in for it.
type Facts struct {
	// Lease is for how long a primary that is gone may count as alive: timing.lease.
	Lease time.Duration
	// WaitTimeout is the servers' own wait_timeout, the shortest if they differ.
	WaitTimeout time.Duration
	// Longest is how long the client's longest statement takes.
	Longest time.Duration
	// Ways lead to the primary, the best first, and Readers to replicas.
	Ways, Readers []Way
	// Proxies are endpoints of which only the name and kind are known, and not where clients
	// connect to them.
	Proxies []string
	// Agents are the hosts whose agents answer over HTTP, on AgentPort.
	Agents    []string
	AgentPort int
}

// Way is a way in.
type Way struct {
	Host string `json:"host"`
	Port int    `json:"port"`
	// Name says that Host is a name in DNS, and Kept for how long resolvers may keep what it
	// leads to.
	Name bool          `json:"name,omitempty"`
	Kept time.Duration `json:"-"`
	What string        `json:"what,omitempty"` // in words, such as a virtual address
}

// HostPort is the address with the port, IPv6 in brackets.
func (w Way) HostPort() string { return net.JoinHostPort(w.Host, strconv.Itoa(w.Port)) }

// Bracketed is the host as some drivers want it, which put a colon and the port behind it.
func (w Way) Bracketed() string {
	if strings.Contains(w.Host, ":") {
		return "[" + w.Host + "]"
	}
	return w.Host
}

// way is the one that a client takes. Without any there is a name to be replaced.
func (f Facts) way() Way {
	if len(f.Ways) == 0 {
		return Way{Host: "PRIMARY", Port: 3306, What: "not known: put in what leads to the primary"}
	}
	return f.Ways[0]
}

// name is the way by a name in DNS whose answer is kept the shortest.
func (f Facts) name() (Way, bool) {
	names := slices.DeleteFunc(slices.Clone(f.Ways), func(w Way) bool { return !w.Name })
	if len(names) == 0 {
		return Way{}, false
	}
	return slices.MinFunc(names, func(a, b Way) int { return int(a.Kept - b.Kept) }), true
}

// assumed says what stands in for facts that are not known.
func (f Facts) assumed() (all []string) {
	say := func(known bool, format string, args ...any) {
		if !known {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	say(f.Lease != 0, "the lease is not known: %s, as in profile balanced", short(usualLease))
	say(f.WaitTimeout != 0, "the servers' wait_timeout is not known: %s, their default", short(usualWait))
	say(f.Longest != 0, "how long your longest statement takes is not known: %s (--longest)", short(usualLongest))
	say(len(f.Ways) != 0, "what leads clients to the primary is not known: put it in for PRIMARY")
	return all
}
