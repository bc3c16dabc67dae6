package vip

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A VIP with a virtual MAC needs rules in two firewall tables:
//
//   - On all other interfaces, the host does not reply for the VIP or use it as the source of its
//     own requests, because neighbours would learn that interface's MAC. Requests use the host's
//     own address instead. This is the effect of arp_announce=2, without changing a setting that
//     Baton does not own.
//   - On the VIP's macvlan, the host replies only for the VIP and sends nothing else. This includes
//     replies for its other addresses, and the multicast membership report that the kernel sends
//     when the VIP is removed or expires. One frame from the old host would make a switch send the
//     clients back to it.
//   - The host forwards no packets that arrive on the macvlan, and ignores router messages there.
//
// Responses to clients leave through the interface that routes to the client, with that interface's
// MAC, as on a VRRP router. No routes need to be copied.

// VirtualMACTableName returns the name of the tables (families arp and inet) for a cluster's VIPs that have a
// virtual MAC.
func VirtualMACTableName(clusterName string) string { return "baton_" + clusterName + "_mac" }

// macRulesPriority makes the virtual MAC rules run before the rules that block ARP for the VIPs. An
// ARP request from the VIP is then first rewritten to come from the host's own address, and so is
// not dropped.
const macRulesPriority = -10

// virtualMACRuleTarget is a VIP that needs firewall rules, because its macvlan exists or is about
// to be created. hostAddr is the host's own address in the VIP's network, which replaces the VIP as
// the source of ARP requests. hostAddr is the zero value if the host has no such address. It is
// also zero for IPv6, where the kernel chooses the source itself.
type virtualMACRuleTarget struct {
	Address
	hostAddr netip.Addr
}

// virtualMACFirewallTables returns the firewall tables that the given VIPs need.
func (s *Set) virtualMACFirewallTables(vips []virtualMACRuleTarget) []firewallTable {
	const sender, target = 14, 24 // offsets of the IP addresses in an ARP packet
	const network, transport = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	var arpIn, arpOut, in, out, forward [][]expr.Any
	for _, a := range vips {
		device, ip := s.kernel.mark.macvlanName(a.Address), a.IP.AsSlice()
		on, onOut := matchInterface(expr.MetaKeyIIFNAME, device, expr.CmpOpEq), matchInterface(expr.MetaKeyOIFNAME, device, expr.CmpOpEq)
		if a.IP.Is4() {
			off, offOut := matchInterface(expr.MetaKeyIIFNAME, device, expr.CmpOpNeq), matchInterface(expr.MetaKeyOIFNAME, device, expr.CmpOpNeq)
			arpIn = append(arpIn, dropRule(off, matchPayload(network, target, ip)), dropRule(on, matchPayloadNotEqual(network, target, ip)))
			arpOut = append(arpOut, rewriteARPSenderRule(a.hostAddr, offOut, matchPayload(network, sender, ip)), dropRule(onOut, matchPayloadNotEqual(network, sender, ip)))
		} else {
			arpIn, arpOut = append(arpIn, dropRule(on)), append(arpOut, dropRule(onOut))
			out = append(out, acceptRule(onOut, matchICMPv6Type(ndAdvert), matchPayload(transport, 8, ip)))
		}
		in = append(in, dropRule(on, matchICMPv6Type(ndRouterAdvert)), dropRule(on, matchICMPv6Type(ndRedirect)))
		out, forward = append(out, dropRule(onOut)), append(forward, dropRule(on))
	}

	name, priority, version := VirtualMACTableName(s.cfg.qualifiedSetName()), nftables.ChainPriorityRef(macRulesPriority), s.rulesVersion(vips)
	return []firewallTable{
		{name, nftables.TableFamilyARP, priority, []firewallChain{{chainIn, arpIn}, {chainOut, arpOut}}, version},
		{name, nftables.TableFamilyINet, priority, []firewallChain{{chainIn, in}, {chainOut, out}, {chainForward, forward}}, version},
	}
}

const (
	ndRouterAdvert = 134
	ndRedirect     = 137
)

// ensureMACRulesLocked atomically installs the virtual MAC firewall rules for every VIP whose
// macvlan exists, and for the VIPs passed as arguments. The caller holds mu.
func (s *Set) ensureMACRulesLocked(additional ...Address) error {
	of, err := s.listVIPsNeedingMACRules(additional...)
	if err != nil {
		return err
	}
	if len(of) == 0 {
		_, err := s.removeTables(VirtualMACTableName(s.cfg.qualifiedSetName()))
		return err
	}
	tables := s.virtualMACFirewallTables(of)
	if there, err := s.hasTables(tables); there || err != nil {
		return err
	}
	if err := s.applyTables(tables); err != nil {
		return fmt.Errorf("install the nftables rules that stop other interfaces from replying for the VIPs: %w", err)
	}
	return nil
}

// listVIPsNeedingMACRules returns the VIPs that need virtual MAC rules.
func (s *Set) listVIPsNeedingMACRules(additional ...Address) ([]virtualMACRuleTarget, error) {
	links, err := s.kernel.listMacvlans()
	if err != nil {
		return nil, err
	}
	var of []virtualMACRuleTarget
	for _, a := range s.cfg.Addresses {
		is := func(l netlink.Link) bool { return l.Attrs().Name == s.kernel.mark.macvlanName(a) }
		if a.hasVirtualMAC() && (slices.Contains(additional, a) || slices.ContainsFunc(links, is)) {
			of = append(of, virtualMACRuleTarget{Address: a})
		}
	}

	if len(of) == 0 {
		return nil, nil
	}
	all, err := s.kernel.listAddresses()
	if err != nil {
		return nil, err
	}
	for i, a := range of {
		for _, p := range all {
			if p.prefix.Addr().Is4() && !p.prefix.IsSingleIP() && p.prefix.Contains(a.IP) && !of[i].hostAddr.IsValid() {
				of[i].hostAddr = p.prefix.Addr()
			}
		}
	}
	return of, nil
}

// rulesVersion returns the nftables comment that is stored with every virtual MAC rule. The comment
// changes when the set of addresses changes, so that outdated rules can be detected.
func (s *Set) rulesVersion(vips []virtualMACRuleTarget) []byte {
	h := fnv.New32a()
	for _, a := range vips {
		fmt.Fprint(h, a.IP, s.kernel.mark.macvlanName(a.Address), a.hostAddr)
	}
	return userdata.AppendString(nil, userdata.TypeComment, fmt.Sprintf("baton %08x", h.Sum32()))
}

// areMACRulesInstalled reports whether the kernel has all virtual MAC rules.
func (s *Set) areMACRulesInstalled() (bool, error) {
	of, err := s.listVIPsNeedingMACRules()
	if len(of) == 0 || err != nil {
		return err == nil, err
	}
	return s.hasTables(s.virtualMACFirewallTables(of))
}

// matchInterface matches the name of a packet's input or output interface.
func matchInterface(key expr.MetaKey, name string, op expr.CmpOp) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: padded}}
}

func acceptRule(conditions ...[]expr.Any) []expr.Any {
	return append(slices.Concat(conditions...), &expr.Verdict{Kind: expr.VerdictAccept})
}

// rewriteARPSenderRule returns a rule that replaces the sender address of an ARP packet. If sender is
// invalid, the rule drops the packet.
func rewriteARPSenderRule(sender netip.Addr, conditions ...[]expr.Any) []expr.Any {
	if !sender.IsValid() {
		return dropRule(conditions...)
	}
	return append(slices.Concat(conditions...),
		&expr.Immediate{Register: 1, Data: sender.AsSlice()},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1,
			Base: expr.PayloadBaseNetworkHeader, Offset: 14, Len: 4})
}
