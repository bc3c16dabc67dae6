package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// neighbourPollInterval is how often the ARP and NDP entries are saved, so that they can be
// restored after a carrier loss. The kernel deletes all entries when the carrier is lost. If the
// network switch then drops the first new ARP or NDP request, the kernel retries only after one
// second. Without saved entries, even a short link flap would therefore cost a second.
const neighbourPollInterval = 5 * time.Second

// resolvedStates are the neighbour states in which the kernel has a dynamically learned MAC
// address.
const resolvedStates = unix.NUD_REACHABLE | unix.NUD_STALE | unix.NUD_DELAY | unix.NUD_PROBE

// listNeighbours returns the resolved neighbour entries of an interface.
func (k *kernelClient) listNeighbours(index int) ([]netlink.Neigh, error) {
	var all []netlink.Neigh
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		list, err := k.handle.NeighList(index, family)
		if err != nil {
			return nil, fmt.Errorf("list the kernel's neighbour entries: %w", err)
		}
		for _, n := range list {
			if n.State&resolvedStates != 0 && len(n.HardwareAddr) > 0 {
				all = append(all, n)
			}
		}
	}
	return all, nil
}

// deleteNeighbour deletes this host's ARP or NDP cache entry for a VIP, so that the kernel resolves
// the VIP again. The entry is stale, because the kernel has not updated it since this host bound
// the VIP.
func (k *kernelClient) deleteNeighbour(ip netip.Addr, index int) error {
	if index == loopbackIndex {
		return nil
	}
	err := k.handle.NeighDel(&netlink.Neigh{LinkIndex: index, IP: ip.AsSlice()})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("delete the stale neighbour entry: %w", err)
	}
	return nil
}

// restoreNeighbours adds the saved neighbour entries that the kernel has lost, in state STALE. The
// kernel uses them immediately and revalidates them, so it detects a neighbour that has moved.
func (k *kernelClient) restoreNeighbours(index int, saved []netlink.Neigh) (restored int, err error) {
	present, err := k.listNeighbours(index)
	if err != nil {
		return 0, err
	}
	known := map[string]bool{}
	for _, n := range present {
		known[n.IP.String()] = true
	}
	var errs []error
	for _, n := range saved {
		if known[n.IP.String()] {
			continue
		}
		entry := netlink.Neigh{LinkIndex: index, Family: n.Family, IP: n.IP,
			HardwareAddr: n.HardwareAddr, State: unix.NUD_STALE}
		if err := k.handle.NeighSet(&entry); err != nil {
			errs = append(errs, fmt.Errorf("restore the neighbour entry for %s: %w", n.IP, err))
			continue
		}
		restored++
	}
	return restored, errors.Join(errs...)
}

// saveNeighbours saves the neighbour entries of every interface that has carrier.
func (r *runner) saveNeighbours() {
	for _, name := range r.cfg.interfaces() {
		l, err := r.kernel.linkByName(name)
		if err != nil || !l.hasARP || !l.up || !l.carrier {
			continue
		}
		if now, err := r.kernel.listNeighbours(l.index); err == nil && len(now) > 0 {
			r.neighbours[name] = now
		}
	}
}
