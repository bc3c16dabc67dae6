package readers

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// VIPRequest is the request for reader VIPs that each node sends periodically to the primary's
// agent.
type VIPRequest struct {
	Epoch cluster.Epoch `json:"epoch"`
	// Agent and Seq let the primary detect an older request that arrives out of order.
	Agent string `json:"agent"`
	Seq   uint64 `json:"seq"`
	// Bound lists the reader VIPs that are bound on the node. Failed lists those that the node
	// could not bind.
	Bound  []netip.Addr `json:"has,omitempty"`
	Failed []netip.Addr `json:"failed,omitempty"`
	// Unable is true if the node considers itself unable to serve reads.
	Unable bool `json:"unable,omitempty"`
}

// VIPResponse lists the reader VIPs that a node should bind. The node counts the lifetime of
// these VIPs from a time before it sent its request. So a delayed response cannot extend the
// lifetime, only shorten it.
type VIPResponse struct {
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// VIPAssignments is the primary's table of which node has which reader VIP. It is empty at the start
// of an epoch, and is filled from the nodes' requests.
type VIPAssignments struct {
	// GrantDuration is how long the primary must assume that a node has a reader VIP after granting
	// it. It is longer than the lifetime with which the node binds the VIP. So when the grant ends,
	// the node's kernel has certainly removed the VIP.
	GrantDuration time.Duration
	// Nodes lists all nodes that may have a reader VIP. Self is the node that keeps this assignment
	// table.
	Nodes []cluster.NodeName
	Self  cluster.NodeName

	resetAt        cluster.Instant
	localAddresses []netip.Addr
	hadHolder      map[netip.Addr]bool // the VIPs that have had a known holder in this epoch, so no unknown node can have them
	grants         map[netip.Addr]vipGrant
	requests       map[cluster.NodeName]lastRequest
	bindRetryAt    map[bindFailureKey]cluster.Instant
}

type vipGrant struct {
	node  cluster.NodeName
	until cluster.Instant
}

type lastRequest struct {
	agent  string
	seq    uint64
	at     cluster.Instant
	unable bool
}

type bindFailureKey struct {
	node cluster.NodeName
	ip   netip.Addr
}

// bindFailureBackoff is how long a node must wait, after it failed to bind a reader VIP, before it
// is granted that VIP again.
const bindFailureBackoff = 30 * time.Second

// Reset clears the table of reader VIP assignments. Call it when an epoch starts, and when an epoch
// resumes after a pause in which another node may have granted VIPs.
//
// ownVIPs lists this node's unexpired reader VIPs that it has not reported to any primary as
// released. No other node can have been granted those VIPs. Like every node, this node reports in
// its requests whether it still has them.
func (b *VIPAssignments) Reset(now cluster.Instant, ownVIPs ...netip.Addr) {
	b.resetAt, b.localAddresses, b.hadHolder = now, ownVIPs, map[netip.Addr]bool{}
	b.grants, b.requests, b.bindRetryAt = map[netip.Addr]vipGrant{}, map[cluster.NodeName]lastRequest{}, map[bindFailureKey]cluster.Instant{}
}

// RecordRequest processes a node's request and reports whether it is new. It ignores a request that
// is older than a known one.
func (b *VIPAssignments) RecordRequest(node cluster.NodeName, q VIPRequest, now cluster.Instant) bool {
	if before, is := b.requests[node]; is && before.agent == q.Agent && before.seq >= q.Seq {
		return false
	}
	b.requests[node] = lastRequest{q.Agent, q.Seq, now, q.Unable}
	for ip, g := range b.grants {
		if g.node == node && !slices.Contains(q.Bound, ip) {
			delete(b.grants, ip)
		}
	}

	for _, ip := range q.Bound {
		if g, is := b.grants[ip]; !is || g.until <= now {
			b.grants[ip], b.hadHolder[ip] = vipGrant{node, now.Add(b.GrantDuration)}, true
		}
	}

	for _, ip := range q.Failed {
		b.bindRetryAt[bindFailureKey{node, ip}] = now.Add(bindFailureBackoff)
	}
	return true
}

// Grant grants reader VIPs to a requesting node and returns them. These are the VIPs that the
// desired assignment gives to the node and that no other node may still have.
func (b *VIPAssignments) Grant(node cluster.NodeName, desired map[netip.Addr]cluster.NodeName, now cluster.Instant) VIPResponse {
	var a VIPResponse
	for _, ip := range slices.SortedFunc(maps.Keys(desired), netip.Addr.Compare) {
		if desired[ip] != node {
			continue
		}
		g, is := b.grants[ip]
		is = is && g.until > now
		if is && g.node != node || !is && !b.isVIPSurelyNotBound(ip, now) {
			continue
		}
		b.grants[ip], b.hadHolder[ip] = vipGrant{node, now.Add(b.GrantDuration)}, true
		a.Addresses = append(a.Addresses, ip)
	}
	return a
}

// isVIPSurelyNotBound reports whether it is certain that no node has bound a reader VIP that
// currently has no grant. It is certain in three cases: the VIP has had a known holder since the
// last Reset, all possible holders have reported, or all grants from before the Reset have expired.
func (b *VIPAssignments) isVIPSurelyNotBound(ip netip.Addr, now cluster.Instant) bool {
	hasReported := func(n cluster.NodeName) bool { return b.requests[n].at != 0 }
	switch {
	case now >= b.resetAt.Add(b.GrantDuration) || b.hadHolder[ip]:
		return true
	case slices.Contains(b.localAddresses, ip):
		return hasReported(b.Self)
	}
	return !slices.ContainsFunc(b.Nodes, func(n cluster.NodeName) bool { return !hasReported(n) })
}

// HolderByVIP returns the node that has, or may have, each reader VIP.
func (b *VIPAssignments) HolderByVIP(now cluster.Instant) map[netip.Addr]cluster.NodeName {
	all := map[netip.Addr]cluster.NodeName{}
	for ip, g := range b.grants {
		if g.until > now {
			all[ip] = g.node
		}
	}
	return all
}

// IsNodeAvailable reports whether a node has sent a recent request and can serve reads. Only such a
// node can be granted an address.
func (b *VIPAssignments) IsNodeAvailable(node cluster.NodeName, now cluster.Instant) bool {
	a, is := b.requests[node]
	return is && !a.unable && now < a.at.Add(b.GrantDuration)
}

// HasRecentBindFailure reports whether a node has recently failed to bind the address.
func (b *VIPAssignments) HasRecentBindFailure(node cluster.NodeName, ip netip.Addr, now cluster.Instant) bool {
	return now < b.bindRetryAt[bindFailureKey{node, ip}]
}
