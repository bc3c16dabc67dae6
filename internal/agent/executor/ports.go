package executor

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
)

// What the steps need of a host. Package agent fills these interfaces with the packages
// that know firewalls, addresses and databases, package sim with its simulated hosts.

// ErrNoGate says that this host has no nftables: only read_only and the
// destruction of sockets hold clients back.
var ErrNoGate = errors.New("no nftables on this host")

// Gate is the firewall in front of the database port.
type Gate interface {
	State(ctx context.Context) (node.GateState, error)
	Close(ctx context.Context) error
	OpenReadOnly(ctx context.Context) error
	// Hold keeps clients waiting without refusing them, for the moment of a planned
	// switch; with answers true what the server says still leaves. Resume lets them
	// go on. Both leave a gate alone that is not open for a lease.
	Hold(ctx context.Context, answers bool) error
	Resume(ctx context.Context) error
	Cut(ctx context.Context, nodes ...cluster.NodeName) error
	Uncut(ctx context.Context, nodes ...cluster.NodeName) error
	// Block shuts this host's own path to other nodes' servers; Unblock opens
	// it to those, or to all if none is named.
	Block(ctx context.Context, nodes ...cluster.NodeName) error
	Unblock(ctx context.Context, nodes ...cluster.NodeName) error
}

// Lease is what this node holds of the lease, and the hand that opens the gate for it.
type Lease interface {
	// Until is when the lease of an epoch ends; valid is false if it has ended or is
	// not held.
	Until(epoch cluster.Epoch) (until cluster.Instant, valid bool)
	// OpenGate opens the gate for what is left of the lease, and has every renewal
	// extend it from now on.
	OpenGate(ctx context.Context, epoch cluster.Epoch) error
	// GateShut says that the gate is not open for the lease any more: no renewal
	// extends it.
	GateShut()
	// Latch gives up every epoch up to this one, for good. No extension of the gate is
	// under way when it returns, and none comes after it.
	Latch(epoch cluster.Epoch)
}

// Sockets destroys client connections to the database port.
type Sockets interface {
	DestroyClients(ctx context.Context) (int, error)
	// Unread counts those on which something has arrived that the server has not read.
	Unread(ctx context.Context) (int, error)
}

// Newcomers are clients that connect to the virtual addresses during a planned switch.
type Newcomers interface {
	// Wait has everybody wait who connects from now on, for some seconds at most.
	Wait(ctx context.Context) error
	// Speechless counts the connections that are younger than that, and on which the client
	// has not said anything yet.
	Speechless(ctx context.Context, younger time.Duration) (int, error)
	// GoOn leads those who wait to whoever has the addresses now, and returns how many
	// they were.
	GoOn(ctx context.Context) (int, error)
}

// Addresses are the cluster's virtual addresses on this host.
type Addresses interface {
	Probe(ctx context.Context) error
	// Bind takes and announces them. members are the link-layer addresses of
	// the cluster's nodes: an owner among them does not keep an address.
	Bind(ctx context.Context, until cluster.Instant, members map[string]cluster.NodeName) error
	Mute(ctx context.Context) error
	Unmute(ctx context.Context) error
	Drop(ctx context.Context) error
	Observe(ctx context.Context) (bound []string, muted bool, err error)
}

// Process is the database server's process on this host.
type Process interface {
	Alive() bool
	Stopped() bool // frozen by a signal
	MayKill() bool
	Kill() error
}

// Progress is the evidence that a server which does not turn read-only is still working.
type Progress interface {
	// Watch has the server sampled until stop is called.
	Watch() (stop func())
	// IsBusy reports progress within the hang limit.
	IsBusy() bool
	// IsStalled reports that the server was watched for the hang limit and is not busy.
	IsStalled() bool
}

// Database is the database server on this host, as db.Server describes it.
type Database interface {
	Session(ctx context.Context) (db.Session, error)
	WriteMarker(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName) error
	EnsureSchema(ctx context.Context) error
}

// Time is how time passes for the steps, and how two things are done beside each other:
// package sim has a time of its own and one goroutine.
type Time interface {
	Now() cluster.Instant
	// Sleep returns after d, or when ctx ends.
	Sleep(ctx context.Context, d time.Duration)
	// Within ends a context after d.
	Within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Beside does something beside what follows, until wait is called.
	Beside(do func()) (wait func())
}
