package readervip

import (
	"context"
	"net/netip"

	"github.com/baton-db/baton/internal/endpoint/vip"
)

// NoVIPs is the VIPSet of a host whose site has no reader VIPs. Its methods do nothing. If the host
// becomes the primary, it still assigns the reader VIPs of the other sites.
type NoVIPs struct{}

// Bind implements VIPSet.
func (NoVIPs) Bind(context.Context, vip.BindRequest) (vip.BindReport, error) { return nil, nil }

// DropAddresses implements VIPSet.
func (NoVIPs) DropAddresses(context.Context, ...netip.Addr) error { return nil }

// Observe implements VIPSet.
func (NoVIPs) Observe(context.Context) (vip.Observation, error) { return vip.Observation{}, nil }

// Reannounce implements VIPSet.
func (NoVIPs) Reannounce() error { return nil }
