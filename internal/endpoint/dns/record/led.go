package record

import (
	"context"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/dns/resolver"
)

// Led is a name that is led by what its zone holds. With Observe it is an
// endpoint.Endpoint, endpoint.Tender and endpoint.Teller.
type Led struct {
	Name
	Lives Lifetimes
	Watch resolver.Watch
	Now   func() cluster.Instant
	// Write sees to it that the zone holds what is wanted, unless enough says that what is
	// there will do.
	Write func(ctx context.Context, want Wanted, enough func(Records) bool) error
}

// Set implements endpoint.Endpoint.
func (l *Led) Set(ctx context.Context, target endpoint.Target) error {
	return l.write(ctx, target, func(have Records, want Wanted) bool { return have.Is(want) })
}

// Tend implements endpoint.Tender: it gives the record the time to live that it should have
// by now, and looks whether resolvers follow.
func (l *Led) Maintain(ctx context.Context, target endpoint.Target) error {
	err := l.write(ctx, target, func(have Records, want Wanted) bool { return have.Is(want) && have.TTL == want.TTL })
	if err != nil {
		return err
	}
	return l.Watch.Check(ctx, target, l.Now())
}

func (l *Led) write(ctx context.Context, target endpoint.Target, enough func(Records, Wanted) bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	want, err := Want(l.Name.Name, l.Cluster, target, l.Lives.Of(target.Epoch, l.Now()))
	if err != nil {
		return err
	}
	return l.Write(ctx, want, func(have Records) bool { return enough(have, want) })
}

// Tells implements endpoint.Teller: which resolvers lead where the name does.
func (l *Led) Tells() string { return l.Watch.Tells() }
