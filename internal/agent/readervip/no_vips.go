package readervip

import (
	"context"
	"net/netip"

	"github.com/baton-db/baton/internal/endpoint/vip"
)

// EmptyVIPSet is the VIPSet of a host whose site has no reader VIPs. Its methods do nothing. If the
// host becomes the primary, it still assigns the reader VIPs of the other sites.
type EmptyVIPSet struct{}

// Bind implements VIPSet.
func (EmptyVIPSet) Bind(context.Context, vip.BindRequest) (vip.BindReport, error) { return nil, nil }

// DropAddresses implements VIPSet.
func (EmptyVIPSet) DropAddresses(context.Context, ...netip.Addr) error { return nil }

// Observe implements VIPSet.
func (EmptyVIPSet) Observe(context.Context) (vip.Observation, error) { return vip.Observation{}, nil }

// Reannounce implements VIPSet.
func (EmptyVIPSet) Reannounce() error { return nil }
