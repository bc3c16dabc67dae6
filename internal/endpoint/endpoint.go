// Package endpoint defines the interface and the shared logic of everything that routes clients to
// the primary, such as VIPs, DNS names and load balancers.
//
// There are three kinds of endpoint:
//   - A central endpoint (a DNS zone, a load balancer, a cloud API) is set by the node that holds
//     the primary's lease, and reports its own target. It keeps its last setting.
//   - A local endpoint (package vip) exists on the primary's host. Pointing it to this host
//     acquires it, and pointing it elsewhere releases it. It cannot move to a host that does not
//     cooperate. It is dangerous on a partitioned host, so it expires with the lease even if no
//     code runs. Anything that advertises it, for example to a router (HostLocalEndpoint), is updated when
//     the lease ends.
//   - A per-host endpoint, such as the configuration file of a proxy, can point to any node. The
//     agent on each such host points it to the primary that the cluster record names, whether or
//     not that agent is the primary.
//
// An endpoint never chooses the primary and never sends commands to a database. Observe must never
// return cached state, because it is the only check that clients are routed to the new primary.
package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Target is the node that an endpoint points to, or should point to.
type Target struct {
	// Epoch is the epoch (a primary's term) in which this target is requested. Observe leaves it 0
	// if the endpoint cannot store an epoch. An ARP table, for example, cannot.
	Epoch cluster.Epoch
	// Node is the primary. It is empty if clients are routed to no node.
	Node cluster.NodeName
	// Addresses are the node's own addresses, not the VIPs. Local endpoints ignore them.
	Addresses []netip.Addr
	// Port is the port of the node's database server. Local endpoints ignore it.
	Port int
	// Planned is true in a switchover. The old primary is alive and cooperates, so the endpoint may
	// be set up on the new primary before it is removed from the old one.
	Planned bool
	// Previous is the node that was the primary before Node, if there was one. Observe leaves it
	// empty.
	Previous cluster.NodeName
	// Replicas lists the healthy replicas, if the endpoint publishes them.
	Replicas ReplicaList
	// ReplicasUnobservable is set by Observe if the endpoint can read back only the primary.
	ReplicasUnobservable bool
}

// HasSameNode reports whether both targets name the same node. It ignores the epoch, addresses and
// port.
func (t Target) HasSameNode(want Target) bool { return t.Node == want.Node }

// String returns the node name for use in messages.
func (t Target) String() string {
	if t.Node == "" {
		return "nowhere"
	}
	return string(t.Node)
}

// An Endpoint routes client connections to a node, for example through a VIP, a DNS name or a
// proxy.
type Endpoint interface {
	// Observe returns the current target. It changes nothing and never uses cached state, because
	// it verifies the result of Set. ErrUnmanagedTarget means that the endpoint points to a wrong
	// target. ErrUnobservable means that the endpoint can never be queried. Any other error means
	// that the target is unknown.
	Observe(ctx context.Context) (Target, error)

	// Set routes clients to target. It is idempotent, so the caller need not know how far an
	// earlier call got. If the endpoint has seen a newer epoch, Set changes nothing and returns a
	// *StaleEpochError.
	Set(ctx context.Context, target Target) error
}

// A PeriodicMaintainer is an Endpoint that needs periodic work while it points to the correct target, such
// as restoring the normal DNS TTL some time after a failover or switchover.
type PeriodicMaintainer interface {
	// DoPeriodicWork does the periodic work. It is called after every Observe call that confirms the
	// given target. It must not change where the endpoint points, and it follows the same rules as
	// Set.
	DoPeriodicWork(ctx context.Context, target Target) error
}

// A HostLocalEndpoint is an Endpoint that exists on every host and can point only to that host, such as a
// route announced to a router. While this host has no desired target, clients are routed to another
// host or to none.
type HostLocalEndpoint interface {
	// EnsureStandbyState stops routing clients to this host and keeps the endpoint ready for a
	// later Set. It is idempotent and is called repeatedly while the host is on standby. It returns
	// an error if a later Set could not route clients to this host, or if clients are wrongly
	// routed to this host now.
	EnsureStandbyState(ctx context.Context) error
}

// A StatusReporter is an Endpoint that can describe its state to the operator. Examples are a load
// balancer that runs health checks, and a DNS endpoint that tracks the propagation of its updates.
type StatusReporter interface {
	// StatusText describes for the operator what the last Observe or DoPeriodicWork call found. It is
	// empty if there is nothing to report.
	StatusText() string
}

// A BackgroundRunner is an Endpoint with background work, such as sessions with routers. The
// endpoint's owner calls Run once, concurrently with the other methods, and waits for Run to
// return. Run returns when ctx ends.
type BackgroundRunner interface {
	Run(ctx context.Context)
}

// ErrUnmanagedTarget means that the endpoint holds a value that Baton did not write, so its target
// is wrong. Set replaces the value.
var ErrUnmanagedTarget = errors.New("the value was not written by Baton")

// ErrUnobservable means that an endpoint can be set but its target cannot be read back. The
// reconciler sets it repeatedly and reports it as unverified.
var ErrUnobservable = errors.New("the endpoint's target cannot be read back")

// StaleEpochError reports a request from an epoch that is older than one the endpoint has already
// seen.
type StaleEpochError struct {
	Endpoint  string
	Requested cluster.Epoch
	Known     cluster.Epoch
}

func (e *StaleEpochError) Error() string {
	return fmt.Sprintf("%s: rejected a request from epoch %d because epoch %d is newer", e.Endpoint, e.Requested, e.Known)
}

// EpochGuard rejects epochs that are older than the newest one it has seen. An endpoint that can
// persist the epoch, such as a key in a key-value store, does not use EpochGuard, because a
// persisted epoch survives a restart. EpochGuard is not safe for concurrent use.
type EpochGuard struct {
	Endpoint string // endpoint name in the configuration
	newest   cluster.Epoch
}

// CheckEpoch records the epoch. It returns a *StaleEpochError if the epoch is older than the newest
// one seen, or the context's error if ctx has ended.
func (g *EpochGuard) CheckEpoch(ctx context.Context, epoch cluster.Epoch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if epoch < g.newest {
		return &StaleEpochError{Endpoint: g.Endpoint, Requested: epoch, Known: g.newest}
	}
	g.newest = epoch
	return nil
}

// Kind is the endpoint type as named in the configuration.
type Kind string
