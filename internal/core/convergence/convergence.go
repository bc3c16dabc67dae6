// Package convergence estimates how long clients and network devices keep using a host that is no
// longer the primary. The estimates are based on settings read from the nodes' hosts.
//
// The package does not read the settings itself; package hostnet and the agent do that. A value
// that could not be read is reported as unknown. A typical value is never presented as if it had
// been measured.
package convergence

import (
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Host holds the network settings and state that an agent read from its host on request.
type Host struct {
	Node cluster.NodeName `json:"node"`
	// ReadError explains why nothing could be read from the host. It is empty on success.
	ReadError string `json:"why,omitempty"`

	Paths []AddressPath `json:"paths,omitempty"` // the host's network path to each VIP
	// TCP holds the kernel's TCP settings, such as tcp_keepalive_time.
	TCP Sysctls `json:"tcp,omitempty"`
	// Conntrack holds the nf_conntrack_* settings. It is nil if connection tracking is not loaded.
	Conntrack         Sysctls            `json:"conntrack,omitempty"`
	ServerLimits      *ServerLimits      `json:"server,omitempty"`  // nil on a witness node, or if the server did not respond
	ClientConnections *ClientConnections `json:"clients,omitempty"` // nil on a witness node, or if the connections could not be listed
	EndpointLatency   []EndpointLatency  `json:"calls,omitempty"`   // how long the calls to each endpoint that the host manages have taken
	// Missing lists what could not be read, with the reasons.
	Missing []string `json:"missing,omitempty"`
}

// Sysctls maps the last component of a kernel setting's name to its value. A setting is absent if
// it could not be read or the kernel does not have it.
type Sysctls map[string]int64

// AddressPath describes how a host would reach one of the cluster's VIPs.
type AddressPath struct {
	Address netip.Addr `json:"address"`
	// Interface is the interface that has the VIP, or through which the host would reach it.
	Interface string `json:"interface,omitempty"`
	IsLocal   bool   `json:"here,omitempty"` // the VIP is bound on this host
	// Loopback is true if the VIP is bound on the loopback interface lo. Interface is then the
	// interface that has the node's own address, where ARP requests from neighbours would arrive.
	Loopback bool `json:"loopback,omitempty"`
	// Gateway is the next hop to the VIP. It is unset if the host reaches the VIP without a router.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// Entry is the state of the VIP's entry in the neighbour table, or empty if there is no entry.
	Entry string `json:"entry,omitempty"`
	MAC   string `json:"mac,omitempty"`
	// Sysctls are the interface's effective kernel settings for the VIP's address family. The
	// interface's own values are combined with those in conf/all, by the same rules as in the
	// kernel.
	Sysctls Sysctls `json:"settings,omitempty"`
	// ReadError explains why the path could not be determined.
	ReadError string `json:"why,omitempty"`
}

// IsOnLink reports whether the host would resolve the VIP directly with ARP or neighbour
// discovery.
func (p AddressPath) IsOnLink() bool {
	return p.ReadError == "" && !p.IsLocal && !p.Gateway.IsValid() && p.Interface != "" && !p.Loopback
}

// ServerLimits holds a database server's connection settings.
type ServerLimits struct {
	// These fields hold the server's connection timeouts in seconds, and its back_log. A field is
	// nil if the server has no such setting.
	Wait        *int64 `json:"wait_timeout_s,omitempty"`
	Interactive *int64 `json:"interactive_timeout_s,omitempty"`
	NetRead     *int64 `json:"net_read_timeout_s,omitempty"`
	NetWrite    *int64 `json:"net_write_timeout_s,omitempty"`
	Connect     *int64 `json:"connect_timeout_s,omitempty"`
	BackLog     *int64 `json:"back_log,omitempty"`
	// Keepalive is the server's own TCP keepalive time in seconds. It is 0 if the kernel's value
	// applies, and nil if the server has no such setting.
	Keepalive *int64 `json:"tcp_keepalive_time_s,omitempty"`
	// AckWait is the average time that commits have waited for an acknowledgement since the server
	// started, in microseconds. It is nil if commits do not wait or the server does not report it.
	AckWait *int64 `json:"ack_wait_us,omitempty"`
}

// ClientConnections summarizes the kernel's state of a server's client connections.
type ClientConnections struct {
	Connections int `json:"connections"`
	// WithKeepalive counts the connections with a running keepalive timer. WithOtherTimer counts
	// the connections with another running TCP timer, which hides whether keepalive is on.
	// WithoutTimer counts the connections with no timer, on which the server cannot detect a failed
	// client.
	WithKeepalive  int `json:"kept"`
	WithOtherTimer int `json:"busy"`
	WithoutTimer   int `json:"unwatched"`
	// Longest is the longest remaining time of a keepalive timer, in milliseconds.
	Longest int64 `json:"longest_ms"`
	// ClientProbes describes the keepalive probes that the clients send.
	ClientProbes *KeepaliveStats `json:"heard,omitempty"`
}

// KeepaliveStats describes the keepalive probes observed on idle client connections.
type KeepaliveStats struct {
	// PeriodMillis is the length of the observation, in milliseconds.
	PeriodMillis int64 `json:"over_ms"`
	// Idle counts the connections that carried no data between two samples. Probed counts those
	// among them whose client sent a keepalive probe.
	Idle   int `json:"idle"`
	Probed int `json:"probed"`
	// IntervalMillis is the longest observed time between two keepalive probes on one connection,
	// in milliseconds. It is only as precise as the sampling interval. It is 0 if no connection was
	// probed twice.
	IntervalMillis int64 `json:"every_ms,omitempty"`
}

// EndpointLatency holds the durations of the agent's calls to one endpoint, such as a proxy or a
// DNS service, since the agent started.
type EndpointLatency struct {
	Endpoint string       `json:"endpoint"`
	Kind     string       `json:"kind"`
	Set      Distribution `json:"set"`
	Observe  Distribution `json:"observe"`
}

// Distribution summarizes the durations of many calls.
type Distribution struct {
	Count  int64 `json:"count"`
	Failed int64 `json:"failed,omitempty"` // number of failed calls; the other fields include these calls
	Median int64 `json:"median_us"`        // median duration in microseconds, accurate to 10 %
	Worst  int64 `json:"worst_us"`
	Sum    int64 `json:"sum_us"`
}

// StaleARPEntryDuration returns how long a Linux host keeps sending to an outdated MAC address in
// its neighbour table, if it receives no announcement (gratuitous ARP) of the new address. The
// entry stays valid for 0.5 to 1.5 times base_reachable_time. The host then waits for
// delay_first_probe_time, and sends as many unicast probes as ucast_solicit specifies, one every
// retrans_time. Only then does it broadcast. See RFC 4861, sections 6.3.2 and 7.3.3.
func StaleARPEntryDuration(s Sysctls) (shortest, longest time.Duration, known bool) {
	base, ok1 := s["base_reachable_time_ms"]
	first, ok2 := s["delay_first_probe_time"]
	asks, ok3 := s["ucast_solicit"]
	apart, ok4 := s["retrans_time_ms"]
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return 0, 0, false
	}
	rest := time.Duration(first)*time.Second + time.Duration(asks*apart)*time.Millisecond
	return time.Duration(base/2)*time.Millisecond + rest, time.Duration(base*3/2)*time.Millisecond + rest, true
}

// AcceptsGratuitousARP reports whether a host immediately updates an existing entry from a
// gratuitous ARP or an unsolicited neighbour advertisement.
func AcceptsGratuitousARP(s Sysctls, v6 bool) (accepts, known bool) {
	name := "drop_gratuitous_arp"
	if v6 {
		name = "drop_unsolicited_na"
	}
	drops, known := s[name]
	return drops == 0, known
}

// KeepaliveTimeout returns how long the kernel takes to close an idle connection whose peer has
// failed, if the socket has SO_KEEPALIVE set.
func KeepaliveTimeout(s Sysctls) (time.Duration, bool) {
	idle, ok1 := s["tcp_keepalive_time"]
	apart, ok2 := s["tcp_keepalive_intvl"]
	probes, ok3 := s["tcp_keepalive_probes"]
	return time.Duration(idle+apart*probes) * time.Second, ok1 && ok2 && ok3
}

// The limits of the Linux retransmission timeout, which doubles with each retry (TCP_RTO_MIN and
// TCP_RTO_MAX in include/net/tcp.h).
const (
	rtoMin = 200 * time.Millisecond
	rtoMax = 120 * time.Second
)

// RetransmissionTimeout returns the minimum time after which the kernel closes a connection whose
// data is not acknowledged. It is computed from tcp_retries2, as in the kernel's ip-sysctl.rst.
func RetransmissionTimeout(s Sysctls) (time.Duration, bool) {
	n, ok := s["tcp_retries2"]
	if !ok || n < 0 {
		return 0, false
	}
	var all time.Duration
	wait := rtoMin
	for range min(n, 1000) + 1 {
		all += min(wait, rtoMax)
		wait = min(2*wait, rtoMax)
	}
	return all, true
}
