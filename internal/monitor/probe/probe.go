// Package probe runs single health checks against a database server and the network path to it.
// Each result reports whether there was a response, its latency, and the cause of a failure.
//
// It does not evaluate a series of results (package detect does), and the caller schedules the
// probes. Invariant: a connection that the remote kernel accepts does not prove that the server
// works. Only a response from the server itself, within the timeout, does.
package probe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Class is the category of a probe result.
type Class string

// The classes of probe results.
const (
	Answered           Class = "answered"
	NoAnswer           Class = "no-answer"            // the probe timed out
	Refused            Class = "refused"              // connection refused or reset
	Unreachable        Class = "unreachable"          // a router or the local host reports no route
	TooManyConnections Class = "too-many-connections" // the server has reached its connection limit
	Denied             Class = "denied"               // the server responds but rejects the account
	Blocked            Class = "blocked"              // the server responds but blocks this host
	ServerError        Class = "server-error"         // the server responds with another error
	Unavailable        Class = "unavailable"          // this host cannot send the probe: no privilege or no socket
)

// Result is the result of one probe. A result of class Unavailable says nothing about the target.
type Result struct {
	Layer   detect.ProbeKind
	Class   Class
	Sent    cluster.Instant // when the probe was sent
	Latency time.Duration   // time until the response or the timeout
	Detail  string          // the error description; identical for identical causes
}

// Responded reports whether the probed layer itself responded, even with an error.
func (r Result) Responded() bool {
	switch r.Class {
	case Answered, Denied, Blocked, ServerError, TooManyConnections:
		return true
	}
	return false
}

// Evidence converts the result for package detect. ok is false if the result says nothing about the
// target.
func (r Result) Evidence() (e detect.ProbeResult, ok bool) {
	e = detect.ProbeResult{Sent: r.Sent, Latency: r.Latency, Error: r.Detail}
	switch r.Class {
	case Answered, Denied, Blocked, ServerError:
		e.ProbeOutcome = detect.Responded
	case Refused, Unreachable:
		e.ProbeOutcome = detect.Refused
	case NoAnswer, TooManyConnections:
		e.ProbeOutcome = detect.NoResponse
	default:
		return e, false
	}
	return e, true
}

// Target describes a server and the credentials and timeouts for probing it.
type Target struct {
	Node     cluster.NodeName
	Address  netip.Addr // the address of the server's host
	Port     uint16
	User     string // needs only the right to log in
	Password string
	TLS      *dbtls.Client // nil for unencrypted connections
	// BusinessQuery is the user's own health check statement. It may be empty.
	BusinessQuery string

	// The timeout of each type of probe. 0 means one second.
	HostTimeout, PortTimeout, ServerTimeout, BusinessTimeout time.Duration
}

// Validate returns an error if a required field is missing.
func (t Target) Validate() error {
	switch {
	case !t.Address.IsValid():
		return errors.New("the address is missing")
	case t.Port == 0:
		return errors.New("the port is missing")
	case t.User == "":
		return errors.New("the user is missing")
	}
	return nil
}

// Prober probes one data node. Different layers may be probed concurrently, but each layer by only
// one caller at a time.
type Prober struct {
	target   Target
	host     pinger
	server   *queryProber
	business *queryProber
}

// New returns a Prober for the target. It does not open any connection yet.
func New(t Target) (*Prober, error) {
	if err := t.Validate(); err != nil {
		return nil, fmt.Errorf("probe %s: %w", t.Node, err)
	}
	for _, d := range []*time.Duration{&t.HostTimeout, &t.PortTimeout, &t.ServerTimeout, &t.BusinessTimeout} {
		if *d <= 0 {
			*d = time.Second
		}
	}

	p := &Prober{target: t, host: pinger{address: t.Address}}
	var errs [2]error
	p.server, errs[0] = newQueryProber(t, "SELECT 1")
	p.business, errs[1] = newQueryProber(t, t.BusinessQuery)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("probe %s: %w", t.Node, err)
	}
	return p, nil
}

// Layers returns the layers that can be probed for this target.
func (p *Prober) Layers() []detect.ProbeKind {
	layers := []detect.ProbeKind{detect.HostProbe, detect.PortProbe, detect.ServerProbe}
	if p.target.BusinessQuery != "" {
		layers = append(layers, detect.BusinessProbe)
	}
	return layers
}

// Probe probes one layer and returns within that layer's timeout.
func (p *Prober) Probe(ctx context.Context, layer detect.ProbeKind) Result {
	var run func(context.Context) (Class, string)
	var timeout time.Duration
	switch layer {
	case detect.HostProbe:
		run, timeout = p.host.ping, p.target.HostTimeout
	case detect.PortProbe:
		run, timeout = p.probePort, p.target.PortTimeout
	case detect.BusinessProbe:
		run, timeout = p.business.probe, p.target.BusinessTimeout
	default:
		run, timeout = p.server.probe, p.target.ServerTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := Result{Layer: layer, Sent: clock.Now()}
	r.Class, r.Detail = run(ctx)
	r.Latency = clock.Now().Sub(r.Sent)
	return r
}

// ResetConnectErrors logs in on a new connection, which resets the server's count of aborted
// connections from this host. The persistent connections never reset it, so rare aborts, such as a
// delayed port probe, would add up to max_connect_errors.
func (p *Prober) ResetConnectErrors(ctx context.Context) { ReadServerID(ctx, p.target) }

// Close closes all connections. It must not be called while a probe is running.
func (p *Prober) Close() {
	p.host.close()
	p.server.close()
	p.business.close()
}
