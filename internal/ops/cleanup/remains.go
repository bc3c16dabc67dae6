// Package cleanup answers what an agent that is dead left on this host, and takes it away:
// firewall tables, virtual addresses and their interfaces, routes and nexthop objects.
//
// It knows them by the marks that agents give them, and needs no configuration. The rule
// that must not be broken: nothing of others is touched, and no way to a server that may
// take writes is opened unless a person says so.
package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/endpoint/routing/route"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
)

// Options say how to clean.
type Options struct {
	DryRun bool // only say what would be removed
	// Open removes the gate of a server that may take writes, too.
	Open bool
	// ReadOnly says whether this host's server refuses writes; an error means that nobody
	// knows.
	ReadOnly func(context.Context) (bool, error)
}

// Thing is something that an agent left.
type Thing struct {
	Kind string `json:"kind"` // address, interface, route, nexthop or table
	Name string `json:"name"`
	Why  string `json:"why,omitempty"` // it stays
}

// Report is what became of everything that was found.
type Report struct {
	DryRun  bool    `json:"dry_run,omitempty"`
	Removed []Thing `json:"removed"`
	Kept    []Thing `json:"kept"`
	// ReadOnly says that a server on this host can be reached now, and refuses writes.
	ReadOnly bool `json:"read_only,omitempty"`
}

// cleaner collects what it did.
type cleaner struct {
	Options
	report Report
}

func (c *cleaner) take(kind, name string, remove func() error) {
	thing := Thing{Kind: kind, Name: name}
	if !c.DryRun {
		if err := remove(); err != nil {
			thing.Why = err.Error()
			c.report.Kept = append(c.report.Kept, thing)
			return
		}
	}
	c.report.Removed = append(c.report.Removed, thing)
}

// Clean takes away what is there. No agent may run on this host: see Agents.
func Clean(ctx context.Context, o Options) (Report, error) {
	c := &cleaner{Options: o, report: Report{DryRun: o.DryRun, Removed: []Thing{}, Kept: []Thing{}}}
	// First what leads clients here, last what keeps them from the server.
	err := errors.Join(c.addresses(), c.routes(), c.tables(ctx))
	return c.report, err
}

func (c *cleaner) addresses() error {
	left, err := vip.FindLeftovers()
	if err != nil {
		return err
	}
	defer left.Close()
	for _, one := range left.All {
		kind, name := "address", one.Address.String()
		if one.Device != "" {
			kind, name = "interface", one.Device
		}
		c.take(kind, name, func() error { return left.Remove(one) })
	}
	return nil
}

func (c *cleaner) routes() error {
	left, err := route.FindLeftovers()
	if err != nil {
		return err
	}
	defer left.Close()
	for _, r := range left.Routes {
		c.take("route", r.String(), func() error { return left.RemoveRoute(r) })
	}
	for _, id := range left.Nexthops {
		c.take("nexthop", fmt.Sprint(id), func() error { return left.RemoveNexthop(id) })
	}
	return nil
}

func (c *cleaner) tables(ctx context.Context) error {
	tables, err := fence.ListLeftoverTables()
	if err != nil {
		return err
	}
	for _, t := range tables {
		name := t.Family + " " + t.Name
		if why := c.protects(ctx, t); why != "" {
			c.report.Kept = append(c.report.Kept, Thing{Kind: "table", Name: name, Why: why})
			continue
		}
		c.take("table", name, t.Remove)
	}
	return nil
}

// protects says why a gate has to stay: there is a server behind it that may take writes,
// although another one may be the primary by now.
func (c *cleaner) protects(ctx context.Context, t fence.LeftoverTable) string {
	if c.Open || len(t.Ports) == 0 || !listens(t.Ports) {
		return ""
	}
	readOnly, err := c.ReadOnly(ctx)
	switch {
	case err != nil:
		return fmt.Sprintf("the server behind it may take writes, and another one may be the primary by now (%v)", err)
	case !readOnly:
		return "the server behind it takes writes, and another one may be the primary by now"
	}
	c.report.ReadOnly = true
	return ""
}

// listens reports whether somebody waits for connections on one of the ports.
func listens(ports []uint16) bool {
	const listening = 10 // TCP_LISTEN
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := netlink.SocketDiagTCP(family)
		if err != nil && family == unix.AF_INET {
			return true // nobody knows
		}
		if slices.ContainsFunc(sockets, func(s *netlink.Socket) bool {
			return s.State == listening && slices.Contains(ports, s.ID.SourcePort)
		}) {
			return true
		}
	}
	return false
}
