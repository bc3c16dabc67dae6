package vip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// HostResource is a VIP, firewall table or macvlan interface that Baton created on this host. Baton
// recognizes it by the cluster's ownership mark.
type HostResource struct {
	Address InterfaceAddress // The VIP; zero if the resource is a table or an interface.
	Table   string           // The name of the firewall table; empty for other resources.
	Device  string           // name of a macvlan interface that Baton created
	index   int
	metric  uint32 // the address's route metric, which identifies the cluster that owns it
	link    netlink.Link
}

func (l HostResource) String() string {
	switch {
	case l.Table != "":
		return "table " + l.Table
	case l.Device != "":
		return "interface " + l.Device
	}
	return l.Address.String()
}

// BelongsTo reports whether the address or interface was created for the given cluster, in one of
// the given VIP groups.
func (l HostResource) BelongsTo(cluster string, groups ...string) bool {
	return slices.ContainsFunc(groups, func(group string) bool {
		mark := ownerMarkForCluster(Config{Cluster: cluster, Group: group}.qualifiedSetName())
		return mark.matchesMetric(l.metric) || l.link != nil && mark.ownsLink(l.link)
	})
}

// listMarkedResources returns the addresses with the cluster's ownership mark, followed by the
// macvlan interfaces of VIPs with a virtual MAC.
func (k *kernelClient) listMarkedResources() (found []HostResource, err error) {
	addresses, err := k.listAddresses()
	if err != nil {
		return nil, err
	}
	for _, p := range addresses {
		if k.mark.ownsAddress(p) {
			found = append(found, HostResource{Address: InterfaceAddress{p.prefix, k.interfaceName(p.ifIndex)}, index: p.ifIndex, metric: p.metric})
		}
	}
	devices, err := k.listMacvlans()
	for _, d := range devices {
		found = append(found, HostResource{Device: d.Attrs().Name, link: d})
	}
	return found, err
}

// removeResource removes an address or an interface. It is not an error if it no longer exists.
func (k *kernelClient) removeResource(resource HostResource) error {
	if resource.link != nil {
		return k.deleteMacvlan(resource.link)
	}
	of := *k
	of.mark.metric = resource.metric
	if err := of.removeAddress(resource.Address.Prefix.Addr(), resource.index); err != nil {
		return fmt.Errorf("remove address %s: %w", resource.Address, err)
	}
	return nil
}

// removeResources removes as many of the given resources as it can, and returns those that
// it removed.
func (k *kernelClient) removeResources(found []HostResource) (removed []HostResource, err error) {
	for _, l := range found {
		if one := k.removeResource(l); one != nil {
			err = errors.Join(err, one)
			continue
		}
		removed = append(removed, l)
	}
	return removed, err
}

// cleanupLocked removes this cluster's VIPs, macvlan interfaces and firewall tables from the host,
// including those that are no longer configured. It returns what it removed.
func (s *Set) cleanupLocked() ([]HostResource, error) {
	found, err := s.kernel.listMarkedResources()
	if err != nil && len(found) == 0 {
		return nil, err
	}
	removed, removeErr := s.kernel.removeResources(found)
	s.multicast.close()
	errs := []error{err, removeErr}
	if len(removed) == len(found) { // Without the rules, a remaining macvlan would reply for other addresses.
		tables, err := s.removeTables(VirtualMACTableName(s.cfg.qualifiedSetName()))
		removed, errs = append(removed, tables...), append(errs, err)
	}
	tables, err := s.unblockARPLocked() // do this last, so that ARP stays silenced until the VIPs are removed
	return append(removed, tables...), errors.Join(append(errs, err)...)
}

// RemoveStaleDevices removes the macvlan interfaces and firewall rules that an earlier
// configuration of the cluster left on the host. Unlike VIPs, these do not expire. It keeps the
// interfaces and rules that cfg still needs. cfg may have no addresses. The agent calls this
// function at startup.
func RemoveStaleDevices(cfg Config) ([]HostResource, error) {
	k, err := newKernelClient(cfg.namespace(), ownerMarkForCluster(cfg.qualifiedSetName()))
	if err != nil {
		return nil, err
	}
	defer k.close()
	found, err := k.listMarkedResources()
	if err != nil {
		return nil, err
	}
	removed, err := k.removeResources(slices.DeleteFunc(found, func(l HostResource) bool {
		return l.link == nil || slices.ContainsFunc(cfg.Addresses,
			func(a Address) bool { return a.hasVirtualMAC() && k.mark.macvlanName(a) == l.Device })
	}))
	if len(removed) > 0 {
		s := &Set{cfg: cfg, kernel: k, firewall: firewall{namespace: cfg.Namespace}}
		err = errors.Join(err, s.ensureMACRulesLocked(), s.firewall.close())
	}
	return removed, err
}

// HostResourceList lists the VIPs and macvlan interfaces of all clusters on this host. The caller
// must close it.
type HostResourceList struct {
	All    []HostResource
	kernel *kernelClient
}

// FindHostResources lists Baton's VIPs and interfaces of all clusters on this host. Each interface is
// listed after its addresses.
func FindHostResources() (*HostResourceList, error) {
	k, err := newKernelClient(netns.None(), ownerMark{anyCluster: true})
	if err != nil {
		return nil, err
	}
	all, err := k.listMarkedResources()
	if err != nil {
		k.close()
		return nil, err
	}
	return &HostResourceList{all, k}, nil
}

// Remove removes one VIP or interface from the host.
func (l *HostResourceList) Remove(resource HostResource) error {
	return l.kernel.removeResource(resource)
}

// Close closes the netlink sockets.
func (l *HostResourceList) Close() { l.kernel.close() }
