package netcheck

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// gatewayFunc is a fake gateway that calls the function and then always responds.
type gatewayFunc func(context.Context)

func (gatewayFunc) HasCarrier(string) (bool, error) { return true, nil }

func (f gatewayFunc) ResolveMAC(ctx context.Context, _ string, _ netip.Addr) (net.HardwareAddr, error) {
	f(ctx)
	return nil, nil
}

func TestNetworkTracker_UsesReloadedTimeout(t *testing.T) {
	c := &config.Config{}
	c.Detection.Normal, c.Detection.Critical, c.Detection.Timeout.Host = time.Millisecond, time.Millisecond, time.Hour
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var hours []time.Duration
	gateway := gatewayFunc(func(checkCtx context.Context) {
		deadline, _ := checkCtx.Deadline()
		c.Detection.Timeout.Host = 5 * time.Hour
		if hours = append(hours, time.Until(deadline).Round(time.Hour)); len(hours) == 2 {
			cancel()
		}
	})
	o := NetworkTrackerOptions{Config: func() *config.Config { return c }, Log: slog.New(slog.DiscardHandler)}
	o.trackNetwork(ctx, gateway, config.TrackedInterface{Interface: "eth1", Gateway: netip.MustParseAddr("192.0.2.1")}, func(cluster.HealthResult) {})
	if hours[0] != time.Hour || hours[1] != 5*time.Hour {
		t.Errorf("deadlines before and after the reload: %v", hours)
	}
}
