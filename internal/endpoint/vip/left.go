package vip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Leftover is something on this host that carries the cluster's mark.
type Leftover struct {
	Address Presence // zero for a table or an interface
	Table   string   // empty for an address or an interface
	Device  string   // an interface of ours, which carries such an address
	index   int
	metric  uint32 // of an address, by which its mark is known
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

// left lists the addresses with the mark, and after them the interfaces that some of them
// have for themselves.
func (k *host) left() (found []Leftover, err error) {
	addresses, err := k.addresses()
	if err != nil {
		return nil, err
	}
	for _, p := range addresses {
		if k.mark.owns(p) {
			found = append(found, Leftover{Address: Presence{p.prefix, k.name(p.index)}, index: p.index, metric: p.metric})
		}
	}
	devices, err := k.devices()
	for _, d := range devices {
		found = append(found, Leftover{Device: d.Attrs().Name, link: d})
	}
	return found, err
}

// take removes an address or an interface. One that is gone meanwhile is no error.
func (k *host) take(one Leftover) error {
	if one.link != nil {
		return k.unmake(one.link)
	}
	of := *k
	of.mark.metric = one.metric
	if err := of.remove(one.Address.Prefix.Addr(), one.index); err != nil {
		return fmt.Errorf("remove %s: %w", one.Address, err)
	}
	return nil
}

// takeAll removes all of them that it can, and returns those.
func (k *host) takeAll(found []Leftover) (removed []Leftover, err error) {
	for _, l := range found {
		if one := k.take(l); one != nil {
			err = errors.Join(err, one)
			continue
		}
		removed = append(removed, l)
	}
	return removed, err
}

// cleanupLocked removes everything of this cluster that is on the host, also what the
// configuration does not name any more, and returns it.
func (s *Set) cleanupLocked() ([]Leftover, error) {
	found, err := s.kernel.left()
	if err != nil && len(found) == 0 {
		return nil, err
	}
	removed, stay := s.kernel.takeAll(found)
	s.groups.close()
	errs := []error{err, stay}
	if len(removed) == len(found) { // what is there without these rules speaks for others, too
		tables, err := s.uninstall(MACTable(s.cfg.tableName()))
		removed, errs = append(removed, tables...), append(errs, err)
	}
	tables, err := s.unmuteLocked() // last: until the addresses are gone they stay muted
	return append(removed, tables...), errors.Join(append(errs, err)...)
}

// Sweep removes from the host what an earlier configuration of the cluster left, and
// Baton's own end does not: interfaces of addresses that have one of their own, and their
// firewall tables. What cfg names stays. It is for the agent's start, and takes a
// configuration without any address.
func Sweep(cfg Config) ([]Leftover, error) {
	k, err := openKernel(cfg.namespace(), markOf(cfg.tableName()))
	if err != nil {
		return nil, err
	}
	defer k.close()
	found, err := k.left()
	if err != nil {
		return nil, err
	}
	removed, err := k.takeAll(slices.DeleteFunc(found, func(l Leftover) bool {
		return l.link == nil || slices.ContainsFunc(cfg.Addresses,
			func(a Address) bool { return a.virtual() && k.mark.device(a) == l.Device })
	}))
	if len(removed) > 0 {
		s := &Set{cfg: cfg, kernel: k, firewall: firewall{namespace: cfg.Namespace}}
		err = errors.Join(err, s.quietLocked(), s.firewall.close())
	}
	return removed, err
}

// Left are the virtual addresses, and the interfaces that some of them have for
// themselves, of all clusters on this host. It has to be closed.
type Left struct {
	All    []Leftover
	kernel *host
}

// LeftBehind lists them: for a host on which no agent runs. An interface comes after its
// addresses.
func LeftBehind() (*Left, error) {
	k, err := openKernel(netns.None(), mark{any: true})
	if err != nil {
		return nil, err
	}
	all, err := k.left()
	if err != nil {
		k.close()
		return nil, err
	}
	return &Left{all, k}, nil
}

// Remove takes one of them away.
func (l *Left) Remove(one Leftover) error { return l.kernel.take(one) }

// Close gives the sockets back.
func (l *Left) Close() { l.kernel.close() }
