package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// Virtual are the virtual addresses, which clients connect to.
type Virtual struct{ ground }

// give gives them to a host by hand.
func (v *Virtual) give(ctx context.Context, host string) error {
	for _, a := range v.Addresses() {
		if err := v.net.Bind(ctx, host, a); err != nil {
			return err
		}
	}
	return nil
}

// take takes away what give gave, unless the agent has by now.
func (v *Virtual) take(ctx context.Context, host string) error {
	for _, a := range v.Addresses() {
		if err := v.net.Unbind(ctx, host, a); err != nil {
			if has, look := v.net.Holds(ctx, host, a); has || look != nil {
				return errors.Join(err, look)
			}
		}
	}
	return nil
}

// HoldersOf are the data nodes whose hosts have an address. Two are two only if both have
// it at two looks: it may be given from one to the other in the middle of a look.
func (v *Virtual) HoldersOf(ctx context.Context, a netip.Addr) ([]string, error) {
	holders := v.DataNodes()
	for look := 0; look == 0 || look == 1 && len(holders) > 1; look++ {
		var left []string
		for _, n := range holders {
			has, err := v.net.Holds(ctx, n, a)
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

// at reports whether a host, and no other, holds all virtual addresses.
func (v *Virtual) at(ctx context.Context, node string) error {
	for _, a := range v.Addresses() {
		holders, err := v.HoldersOf(ctx, a)
		if err != nil {
			return err
		}
		if !slices.Equal(holders, []string{node}) {
			return fmt.Errorf("the primary is %s, and %s is held by %v", node, a, holders)
		}
	}
	return nil
}

// RouterFollows reports whether the router takes a node for the owner of every
// virtual address, asking nobody but the router's own neighbour tables.
func (v *Virtual) RouterFollows(ctx context.Context, node string) error {
	for _, a := range v.Addresses() {
		mac, err := v.net.Neighbour(ctx, routerName, a)
		if err != nil {
			return err
		}
		if mac != v.host(node).MAC() {
			return fmt.Errorf("%s has %s, and to the router it is %s", node, a, mac)
		}
	}
	return nil
}
