package lab

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/test/lab/httpload"
	"github.com/baton-db/baton/test/lab/load"
)

// Requests runs HTTP clients against the VIPs of a service lab, and evaluates what they observed.
type Requests struct{ labEnv }

// requestInterval is the time between two requests of one client.
const requestInterval = 20 * time.Millisecond

// ServiceAddresses returns host:port of the service's first port for every VIP, or for the name in a
// lab with routed sites.
func (l *Layout) ServiceAddresses() []string { return l.addressesWithPort(l.servicePorts()[0]) }

// Start starts clients on the client hosts and on the data nodes. A client on a data node is on
// that node's side of every partition and does not depend on a neighbor cache, so it notices
// whenever its node answers on the VIP.
func (r *Requests) Start(ctx context.Context) *httpload.Clients {
	return httpload.Start(ctx, httpload.Options{Hosts: append(r.ClientHosts(), r.DataNodes()...),
		Addresses: r.ServiceAddresses(), Interval: requestInterval, Dial: r.dialAsClient})
}

// WaitForEachHost waits until every client host has received a response from every VIP, on a new
// connection that it opened at or after the given time.
func (r *Requests) WaitForEachHost(ctx context.Context, c *httpload.Clients, after time.Duration) error {
	for _, host := range r.ClientHosts() {
		for _, address := range r.ServiceAddresses() {
			if _, err := c.WaitFor(ctx, after, func(q httpload.Request) bool {
				return q.Host == host && q.Address == address && !q.Persistent
			}); err != nil {
				return fmt.Errorf("client of %s on %s: %w", address, host, err)
			}
		}
	}
	return nil
}

// A ServiceVerdict summarizes what the HTTP clients observed.
type ServiceVerdict struct {
	Answered int `json:"answered"` // requests of all clients that got a response
	// Failed counts the requests from the client hosts that failed on a new connection.
	Failed int `json:"failed"`
	// OutageMS is the longest time in which the first client host got no response. That host is on
	// the side of the majority in every partition.
	OutageMS float64 `json:"outage_ms"`
	// Overlapping counts the requests that one node answered between two responses of another node.
	// Each of them proves that two nodes answered on the VIP at the same time.
	Overlapping int            `json:"overlapping"`
	Nodes       map[string]int `json:"nodes"`            // number of responses by node
	Active      string         `json:"active,omitempty"` // node that sent the last response to the first client host
}

// Evaluate summarizes a journal. It looks for the outage within the given span.
func (r *Requests) Evaluate(j httpload.Journal, s FaultSpan) ServiceVerdict {
	v := ServiceVerdict{Nodes: map[string]int{}}
	var all []load.Ack
	majority := load.Journal{Length: j.Length}
	nodeIDs, clientHosts := map[string]uint32{}, r.ClientHosts()
	for _, q := range j.Requests {
		if q.Node == "" {
			if slices.Contains(clientHosts, q.Host) && !q.Persistent {
				v.Failed++
			}
			continue
		}
		if v.Nodes[q.Node]++; v.Nodes[q.Node] == 1 {
			nodeIDs[q.Node] = uint32(len(nodeIDs))
		}
		ack := load.Ack{Server: nodeIDs[q.Node], Sent: q.Sent, Acked: q.Ended}
		all = append(all, ack)
		if q.Host == clientHosts[0] {
			majority.Acks, v.Active = append(majority.Acks, ack), q.Node
		}
	}
	v.Answered, v.Overlapping = len(all), len(load.OverlappingAcks(all, MinEpochDuration))
	v.OutageMS = milliseconds(load.LongestGap(majority, s.InjectedAt, s.HealedAt).Length())
	return v
}
