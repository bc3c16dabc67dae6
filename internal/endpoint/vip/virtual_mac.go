package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// A VIP may have a virtual MAC address that moves with it. Neighbours then need not update their
// ARP entries, and only the network switch has to learn the new port. This also works for
// neighbours that ignore announcements or have a static entry. The VIP is bound on a macvlan
// interface on top of its configured interface. The macvlan's name and group number identify the
// owning cluster.
//
// The macvlan sends only the kernel's replies for the VIP and Baton's announcements (see
// virtual_mac_rules.go). So after the VIP has expired in the kernel, the macvlan remains but sends
// nothing.

// MAC is the virtual MAC address of a VIP. The zero value means that the VIP uses its interface's
// MAC.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// hasVirtualMAC reports whether the VIP has its own MAC address.
func (a Address) hasVirtualMAC() bool { return a.MAC != MAC{} }

// macvlanName returns the name of a VIP's macvlan interface. The name identifies Baton, the cluster
// and the address. It has 15 characters, the most that Linux allows.
func (m ownerMark) macvlanName(a Address) string {
	h := fnv.New32a()
	h.Write(a.IP.AsSlice())
	sum := h.Sum32()
	return fmt.Sprintf("bv%06x-%06x", m.metric&0xffffff, (sum>>24^sum)&0xffffff)
}

// boundInterfaceName returns the name of the interface on which the VIP is bound.
func (m ownerMark) boundInterfaceName(a Address) string {
	if a.hasVirtualMAC() {
		return m.macvlanName(a)
	}
	return a.Interface
}

// ownsLink reports whether a link is a macvlan that this cluster created.
func (m ownerMark) ownsLink(l netlink.Link) bool {
	_, is := l.(*netlink.Macvlan)
	return is && m.matchesMetric(l.Attrs().Group)
}

// resolveLinks returns the configured interface of a VIP (parent) and the interface on which the
// VIP is bound (bound). They differ only for a VIP with a virtual MAC. bound has index 0 if the
// VIP's macvlan does not exist yet.
func (k *kernelClient) resolveLinks(a Address) (parent, bound link, err error) {
	if parent, err = k.usableLink(a.Interface); err != nil || !a.hasVirtualMAC() {
		return parent, parent, err
	}
	if !parent.hasARP {
		return parent, bound, fmt.Errorf("interface %s does not support ARP, so it cannot carry a virtual MAC", a.Interface)
	}
	l, err := k.findMacvlan(a, parent)
	if l != nil {
		bound = linkOf(l)
	}
	return parent, bound, err
}

// findMacvlan returns the VIP's macvlan, or nil if it is missing or does not match the
// configuration.
func (k *kernelClient) findMacvlan(a Address, parent link) (netlink.Link, error) {
	l, err := k.handle.LinkByName(k.mark.macvlanName(a))
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up the interface of %s: %w", a, err)
	}
	if at := l.Attrs(); !k.mark.ownsLink(l) || at.ParentIndex != parent.index || at.HardwareAddr.String() != a.MAC.String() {
		return nil, nil
	}
	return l, nil
}

// ensureMacvlan creates the VIP's macvlan interface if needed. A new macvlan stays down, so it does
// not attract traffic to the virtual MAC yet.
func (k *kernelClient) ensureMacvlan(ns netns.NsHandle, a Address, parent link) (netlink.Link, error) {
	l, err := k.findMacvlan(a, parent)
	if l != nil || err != nil {
		return l, err
	}
	name := k.mark.macvlanName(a)
	if other, err := k.handle.LinkByName(name); err == nil {
		if !k.mark.ownsLink(other) {
			return nil, fmt.Errorf("create the macvlan for %s: another interface is already named %s", a, name)
		}
		if err := k.deleteMacvlan(other); err != nil { // the existing macvlan is left over from an earlier configuration
			return nil, err
		}
	}

	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.HardwareAddr, attrs.Group = name, parent.index, a.MAC[:], k.mark.metric

	// In bridge mode, containers on other macvlans of the same interface can also reach the VIP.
	l = &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}
	if err := k.handle.LinkAdd(l); err != nil {
		return nil, fmt.Errorf("create the macvlan for %s on %s: %w%s", a, parent.name, err, macvlanErrorHint(err))
	}
	if l, err = k.handle.LinkByName(name); err != nil {
		return nil, fmt.Errorf("look up the interface of %s: %w", a, err)
	}
	if err := errors.Join(setMacvlanSysctls(ns, name, a.IP),
		k.handle.LinkSetAlias(l, "baton, address "+a.IP.String())); err != nil {
		return nil, errors.Join(fmt.Errorf("create the macvlan for %s: %w", a, err), k.deleteMacvlan(l))
	}
	return l, nil
}

// macvlanErrorHint returns a hint that explains why the kernel refused to create a macvlan.
func macvlanErrorHint(err error) string {
	if errors.Is(err, syscall.EBUSY) {
		return " (the interface is a member of a bridge, bond or team: configure that interface instead)"
	}
	if errors.Is(err, syscall.EOPNOTSUPP) {
		return " (this kernel does not support macvlan)"
	}
	return ""
}

// setMacvlanSysctls configures the macvlan so that it sends and forwards nothing by itself. It
// changes no other interface.
//
// It sets rp_filter to loose mode (2), because the route back to every sender uses another
// interface. Strict mode (1) in net.ipv4.conf.all.rp_filter does not override this, because the
// kernel uses the higher value.
func setMacvlanSysctls(ns netns.NsHandle, name string, ip netip.Addr) error {
	set := [][2]string{
		{"ipv4/conf/" + name + "/arp_ignore", "1"},
		{"ipv4/conf/" + name + "/rp_filter", "2"},
		{"ipv4/conf/" + name + "/forwarding", "0"},
	}

	if ip.Is4() {
		set = append(set, [2]string{"ipv6/conf/" + name + "/disable_ipv6", "1"})
	} else {
		set = append(set,
			[2]string{"ipv6/conf/" + name + "/addr_gen_mode", "1"}, // no link-local address, because it would be identical on every host
			[2]string{"ipv6/conf/" + name + "/accept_ra", "0"},
			[2]string{"ipv6/conf/" + name + "/autoconf", "0"},
		)
	}
	return nlconn.RunInNamespace(int(ns), func() error {
		for _, s := range set {
			err := os.WriteFile("/proc/sys/net/"+s[0], []byte(s[1]), 0)
			if errors.Is(err, os.ErrNotExist) && ip.Is4() && s[0][:5] == "ipv6/" {
				continue // this kernel has no IPv6
			}
			if err != nil {
				return fmt.Errorf("set sysctl net/%s = %s: %w", s[0], s[1], err)
			}
		}
		return nil
	})
}

// deleteMacvlan removes a macvlan, which immediately releases its addresses.
func (k *kernelClient) deleteMacvlan(l netlink.Link) error {
	err := errors.Join(k.handle.LinkSetDown(l), k.handle.LinkDel(l))
	if errors.Is(err, syscall.ENODEV) || errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil // the macvlan was already deleted together with its parent interface
	}
	if err != nil {
		return fmt.Errorf("remove interface %s: %w", l.Attrs().Name, err)
	}
	return nil
}

// listMacvlans returns the macvlans that this cluster created.
func (k *kernelClient) listMacvlans() ([]netlink.Link, error) {
	all, err := k.handle.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	return slices.DeleteFunc(all, func(l netlink.Link) bool { return !k.mark.ownsLink(l) }), nil
}

// prepareMacvlan creates the firewall rules and the macvlan that Bind needs for a VIP with a
// virtual MAC. It does not bring the macvlan up.
func (s *Set) prepareMacvlan(a Address) error {
	if !a.hasVirtualMAC() {
		return nil
	}
	on, err := s.kernel.usableLink(a.Interface)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ensureMACRulesLocked(a); err != nil {
		return err
	}
	_, err = s.kernel.ensureMacvlan(s.ns, a, on)
	return err
}

// bringUpMacvlanLocked brings up the VIP's macvlan, if it needs one, and returns the interface to
// bind on. The caller holds mu and binds the address next.
func (s *Set) bringUpMacvlanLocked(a Address, parent link) (link, error) {
	if !a.hasVirtualMAC() {
		return parent, nil
	}
	if err := s.ensureMACRulesLocked(a); err != nil {
		return link{}, err
	}
	l, err := s.kernel.ensureMacvlan(s.ns, a, parent)
	if err != nil {
		return link{}, err
	}
	if l.Attrs().RawFlags&unix.IFF_UP == 0 {
		if err := s.kernel.handle.LinkSetUp(l); err != nil {
			return link{}, fmt.Errorf("bring up interface %s: %w", l.Attrs().Name, err)
		}
	}

	at := linkOf(l)
	at.up = true
	return at, s.multicast.join(a.IP, parent.index)
}

// removeMacvlanLocked removes the macvlan of a VIP that was dropped or has expired. The caller
// holds mu.
func (s *Set) removeMacvlanLocked(a Address) error {
	if !a.hasVirtualMAC() {
		return nil
	}
	s.multicast.leave(a.IP)
	l, err := s.kernel.handle.LinkByName(s.kernel.mark.macvlanName(a))
	if err != nil || !s.kernel.mark.ownsLink(l) {
		return s.ensureMACRulesLocked() // the macvlan was deleted together with its parent
	}
	return errors.Join(s.kernel.deleteMacvlan(l), s.ensureMACRulesLocked())
}

// ParseMAC parses the mac setting of a VIP. The value is empty for no virtual MAC, "auto" for a
// derived one, or a literal MAC address.
func ParseMAC(value, cluster string, ip netip.Addr) (MAC, error) {
	switch value {
	case "":
		return MAC{}, nil
	case "auto":
		return DeriveMAC(cluster, ip), nil
	}
	hw, err := net.ParseMAC(value)
	if err != nil || len(hw) != 6 {
		return MAC{}, fmt.Errorf("%q is not a valid Ethernet MAC address", value)
	}
	return MAC(hw), nil
}

// DeriveMAC derives a virtual MAC address from the cluster name and the IP address, so every node
// gets the same result. The result is a locally administered MAC address with 46 bits of hash. The
// VRRP range (00:00:5e:00:01 plus the router ID) is not used. That range has only 255 values, which
// are assigned manually to the network's VRRP routers.
func DeriveMAC(cluster string, ip netip.Addr) MAC {
	h := fnv.New64a()
	h.Write([]byte("baton\x00" + cluster + "\x00" + ip.String()))
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], h.Sum64())
	var m MAC
	copy(m[:], b[2:])
	m[0] = (m[0]^b[0])&^0x03 | 0x02 // set the bits for a locally administered unicast MAC address
	m[1] ^= b[1]
	return m
}
