package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// VIPs manages and inspects the virtual IP addresses that clients connect to.
type VIPs struct{ labEnv }

// addTo manually adds the VIPs to a host.
func (v *VIPs) addTo(ctx context.Context, host string) error {
	for _, a := range v.VIPsOf(host) {
		if err := v.net.AddAddress(ctx, host, a); err != nil {
			return err
		}
	}
	return nil
}

// removeFrom removes the VIPs from a host. It is not an error if the agent has already removed
// them.
func (v *VIPs) removeFrom(ctx context.Context, host string) error {
	for _, a := range v.VIPsOf(host) {
		if err := v.net.RemoveAddress(ctx, host, a); err != nil {
			if has, checkErr := v.net.HasAddress(ctx, host, a); has || checkErr != nil {
				return errors.Join(err, checkErr)
			}
		}
	}
	return nil
}

// HoldersOf returns the data nodes that have the address. If it finds several, it checks them
// again, because the address may have moved from one node to another during the first pass.
func (v *VIPs) HoldersOf(ctx context.Context, a netip.Addr) ([]string, error) {
	holders := v.DataNodes()
	for pass := 0; pass == 0 || pass == 1 && len(holders) > 1; pass++ {
		var left []string
		for _, n := range holders {
			has, err := v.net.HasAddress(ctx, n, a)
			if err != nil {
				return nil, err
			}
			if has {
				left = append(left, n)
			}
		}
		holders = left
	}
	return holders, nil
}

// onlyHolder returns the data node that has the first VIP. It returns an error unless there is
// exactly one.
func (v *VIPs) onlyHolder(ctx context.Context) (string, error) {
	holders, err := v.HoldersOf(ctx, v.WriterVIPs()[0])
	if err != nil {
		return "", err
	}
	if len(holders) != 1 {
		return "", fmt.Errorf("expected exactly one node with the VIP, found %v", holders)
	}
	return holders[0], nil
}

// checkOnlyHolder returns an error unless the node, and no other node, has all its VIPs. The VIPs
// of other sites must be on no node.
func (v *VIPs) checkOnlyHolder(ctx context.Context, node string) error {
	for _, a := range v.WriterVIPs() {
		holders, err := v.HoldersOf(ctx, a)
		if err != nil {
			return err
		}
		var want []string
		if slices.Contains(v.VIPsOf(node), a) {
			want = []string{node}
		}
		if !slices.Equal(holders, want) {
			return fmt.Errorf("the primary is %s, but VIP %s is on %v", node, a, holders)
		}
	}
	return nil
}

// CheckRouterPointsTo returns an error unless the router's neighbor table maps every VIP to the
// node's MAC address.
func (v *VIPs) CheckRouterPointsTo(ctx context.Context, node string) error {
	for _, a := range v.WriterVIPs() {
		mac, err := v.net.NeighborMAC(ctx, routerName, a)
		if err != nil {
			return err
		}
		if mac != v.host(node).MAC() {
			return fmt.Errorf("%s has VIP %s, but the router maps it to %s", node, a, mac)
		}
	}
	return nil
}
