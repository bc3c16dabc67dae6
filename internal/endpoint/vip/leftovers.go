package vip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Leftover is an address, firewall table or interface on this host that carries the cluster's
// ownership mark.
type Leftover struct {
	Address InterfaceAddress // the leftover VIP; zero if the leftover is a table or an interface
	Table   string           // name of the leftover firewall table; otherwise empty
	Device  string           // name of a macvlan interface that Baton created
	index   int
	metric  uint32 // the address's route metric, which identifies the cluster that owns it
	link    netlink.Link
}

func (l Leftover) String() string {
	switch {
	case l.Table != "":
		return "table " + l.Table
	case l.Device != "":
		return "interface " + l.Device
	}
	return l.Address.String()
}

// BelongsTo reports whether an address or interface carries the mark of a cluster's VIP set with
// one of the given groups.
func (l Leftover) BelongsTo(cluster string, groups ...string) bool {
	return slices.ContainsFunc(groups, func(group string) bool {
		mark := markForCluster(Config{Cluster: cluster, Group: group}.tableName())
		return mark.matchesMetric(l.metric) || l.link != nil && mark.ownsLink(l.link)
	})
}

// listLeftovers returns the addresses with the cluster's ownership mark, followed by the macvlan
// interfaces of VIPs with a virtual MAC.
func (k *kernelClient) listLeftovers() (found []Leftover, err error) {
	addresses, err := k.listAddresses()
	if err != nil {
		return nil, err
	}
	for _, p := range addresses {
		if k.mark.ownsAddress(p) {
			found = append(found, Leftover{Address: InterfaceAddress{p.prefix, k.interfaceName(p.ifIndex)}, index: p.ifIndex, metric: p.metric})
		}
	}
	devices, err := k.listMacvlans()
	for _, d := range devices {
		found = append(found, Leftover{Device: d.Attrs().Name, link: d})
	}
	return found, err
}

// removeLeftover removes an address or an interface. It is not an error if it no longer exists.
func (k *kernelClient) removeLeftover(one Leftover) error {
	if one.link != nil {
		return k.deleteMacvlan(one.link)
	}
	of := *k
	of.mark.metric = one.metric
	if err := of.removeAddress(one.Address.Prefix.Addr(), one.index); err != nil {
		return fmt.Errorf("remove %s: %w", one.Address, err)
	}
	return nil
}

// removeLeftovers removes as many of the leftovers as it can and returns the removed ones.
func (k *kernelClient) removeLeftovers(found []Leftover) (removed []Leftover, err error) {
	for _, l := range found {
		if one := k.removeLeftover(l); one != nil {
			err = errors.Join(err, one)
			continue
		}
		removed = append(removed, l)
	}
	return removed, err
}

// cleanupLocked removes everything of this cluster from the host, including items that are no
// longer configured, and returns what it removed.
func (s *Set) cleanupLocked() ([]Leftover, error) {
	found, err := s.kernel.listLeftovers()
	if err != nil && len(found) == 0 {
		return nil, err
	}
	removed, removeErr := s.kernel.removeLeftovers(found)
	s.multicast.close()
	errs := []error{err, removeErr}
	if len(removed) == len(found) { // without these rules, a remaining macvlan would reply for other addresses
		tables, err := s.removeTables(MACTable(s.cfg.tableName()))
		removed, errs = append(removed, tables...), append(errs, err)
	}
	tables, err := s.unsilenceARPLocked() // do this last, so that ARP stays silenced until the VIPs are removed
	return append(removed, tables...), errors.Join(append(errs, err)...)
}

// RemoveStaleDevices removes the macvlan interfaces and firewall rules that an earlier
// configuration of the cluster left on the host and that do not expire. It keeps those that cfg
// names. The agent calls it at startup. cfg may have no addresses.
func RemoveStaleDevices(cfg Config) ([]Leftover, error) {
	k, err := openKernel(cfg.namespace(), markForCluster(cfg.tableName()))
	if err != nil {
		return nil, err
	}
	defer k.close()
	found, err := k.listLeftovers()
	if err != nil {
		return nil, err
	}
	removed, err := k.removeLeftovers(slices.DeleteFunc(found, func(l Leftover) bool {
		return l.link == nil || slices.ContainsFunc(cfg.Addresses,
			func(a Address) bool { return a.hasVirtualMAC() && k.mark.macvlanName(a) == l.Device })
	}))
	if len(removed) > 0 {
		s := &Set{cfg: cfg, kernel: k, firewall: firewall{namespace: cfg.Namespace}}
		err = errors.Join(err, s.ensureMACRulesLocked(), s.firewall.close())
	}
	return removed, err
}

// Leftovers lists the VIPs and macvlan interfaces of all clusters on this host. The caller must
// close it.
type Leftovers struct {
	All    []Leftover
	kernel *kernelClient
}

// FindLeftovers lists Baton's VIPs and interfaces of all clusters on this host. Each interface is
// listed after its addresses.
func FindLeftovers() (*Leftovers, error) {
	k, err := openKernel(netns.None(), ownerMark{anyCluster: true})
	if err != nil {
		return nil, err
	}
	all, err := k.listLeftovers()
	if err != nil {
		k.close()
		return nil, err
	}
	return &Leftovers{all, k}, nil
}

// Remove removes one leftover from the host.
func (l *Leftovers) Remove(one Leftover) error { return l.kernel.removeLeftover(one) }

// Close closes the netlink sockets.
func (l *Leftovers) Close() { l.kernel.close() }
