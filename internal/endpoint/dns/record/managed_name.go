package record

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/dns/resolver"
)

// ManagedName points a DNS name to a target by writing its records. A type that embeds it and adds
// an Observe method implements endpoint.Endpoint, endpoint.PeriodicMaintainer and
// endpoint.StatusReporter.
type ManagedName struct {
	Name
	TTLs            TTLPolicy
	ResolverChecker resolver.Checker
	Now             func() cluster.Instant
	// Write writes the desired records to the zone, unless isSatisfied returns true for the
	// existing records.
	Write func(ctx context.Context, want DesiredRecords, isSatisfied func(Records) bool) error
}

// Set implements endpoint.Endpoint.
func (l *ManagedName) Set(ctx context.Context, target endpoint.Target) error {
	return l.writeRecords(ctx, target, func(have Records, want DesiredRecords) bool { return have.Matches(want) })
}

// DoPeriodicWork implements endpoint.PeriodicMaintainer. It updates the record's TTL to the value
// that applies now, and checks that the resolvers return the target.
func (l *ManagedName) DoPeriodicWork(ctx context.Context, target endpoint.Target) error {
	err := l.writeRecords(ctx, target, func(have Records, want DesiredRecords) bool {
		// After a failover within a site, the name still points to the same site VIP, so the TTL
		// need not be shortened.
		keepsNormalTTL := len(want.interchangeableNodes) > 0 && time.Duration(have.TTL)*time.Second == l.TTLs.Normal
		return have.Matches(want) && (have.TTL == want.TTL || keepsNormalTTL)
	})
	if err != nil {
		return err
	}
	return l.ResolverChecker.Check(ctx, l.SiteVIPs.withPublishedAddress(target), l.Now())
}

func (l *ManagedName) writeRecords(ctx context.Context, target endpoint.Target, isSatisfied func(Records, DesiredRecords) bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	want, err := NewDesiredRecords(l.Name.Name, l.Cluster, l.SiteVIPs.withPublishedAddress(target), l.TTLs.TTLFor(target.Epoch, l.Now()))
	if err != nil {
		return err
	}
	want.interchangeableNodes = l.SiteVIPs.nodesSharingSiteVIP(target)
	return l.Write(ctx, want, func(have Records) bool { return isSatisfied(have, want) })
}

// StatusText implements endpoint.StatusReporter. It lists the resolvers that return the current
// target.
func (l *ManagedName) StatusText() string { return l.ResolverChecker.StatusText() }
