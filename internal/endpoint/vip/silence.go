package vip

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// This file blocks ("silences") ARP and neighbour discovery for the VIPs. The host then keeps a VIP
// and its connections, but neighbours cannot resolve the VIP to this host. The host does not reply
// to requests for the VIP, and does not use the VIP as the source of its own requests. The new
// primary's host can therefore bind the VIP before this host releases it.
//
// One nftables table per address family does the blocking, only for the cluster's VIPs. The tables
// remain if the agent dies, because otherwise two hosts would reply for the VIP.

// ARPSuppressionTableName returns the name of the nftables tables (families arp and ip6) that block ARP and
// neighbour discovery for a cluster's VIPs.
func ARPSuppressionTableName(clusterName string) string { return "baton_" + clusterName + "_mute" }

// SuppressARP atomically blocks ARP and neighbour discovery for the cluster's VIPs on this host, and stops
// the announcements of Run. It is idempotent.
func (s *Set) SuppressARP(_ context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arpSilenced = true
	if err := s.applyTables(s.arpBlockingTables()); err != nil {
		return fmt.Errorf("mute the VIPs with nftables: %w", err)
	}
	return nil
}

// ResumeARP lets this host reply to ARP and neighbour discovery for the VIPs again. Call Reannounce
// or Bind to update the neighbours.
func (s *Set) ResumeARP(_ context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.unblockARPLocked()
	return err
}

// unblockARPLocked removes the nftables tables that block ARP for the VIPs, and returns them. The
// caller holds mu.
func (s *Set) unblockARPLocked() ([]HostResource, error) {
	removed, err := s.removeTables(ARPSuppressionTableName(s.cfg.qualifiedSetName()))
	if err != nil {
		return nil, fmt.Errorf("unmute the VIPs: %w", err)
	}
	s.arpSilenced = false
	return removed, nil
}

// isARPBlocked reports whether the kernel has all rules that block ARP and neighbour discovery for
// the VIPs.
func (s *Set) isARPBlocked() (bool, error) { return s.hasTables(s.arpBlockingTables()) }

// arpBlockingTables returns the nftables tables that block ARP and neighbour discovery for the
// configured VIPs.
func (s *Set) arpBlockingTables() (tables []firewallTable) {
	for _, f := range []nftables.TableFamily{nftables.TableFamilyARP, nftables.TableFamilyIPv6} {
		var in, out [][]expr.Any
		for _, a := range s.cfg.Addresses {
			if a.IP.Is4() == (f == nftables.TableFamilyARP) {
				inbound, outbound := arpBlockingRules(a.IP)
				in, out = append(in, inbound), append(out, outbound...)
			}
		}
		if len(in) > 0 {
			tables = append(tables, firewallTable{name: ARPSuppressionTableName(s.cfg.qualifiedSetName()), family: f,
				priority: nftables.ChainPriorityFilter, chains: []firewallChain{{chainIn, in}, {chainOut, out}}})
		}
	}
	return tables
}

// arpBlockingRules returns the rules that block ARP or neighbour discovery for one VIP. The inbound
// rule drops requests for the VIP. The outbound rules drop replies for the VIP, and requests that
// have the VIP as their source.
func arpBlockingRules(ip netip.Addr) (inbound []expr.Any, outbound [][]expr.Any) {
	const network, transport = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	if ip.Is4() { // offsets 24 and 14 are the target and sender IP addresses of an ARP packet
		return dropRule(matchPayload(network, 24, ip.AsSlice())), [][]expr.Any{dropRule(matchPayload(network, 14, ip.AsSlice()))}
	}
	return dropRule(matchICMPv6Type(ndSolicit), matchPayload(transport, 8, ip.AsSlice())), [][]expr.Any{
		dropRule(matchICMPv6Type(ndAdvert), matchPayload(transport, 8, ip.AsSlice())),
		dropRule(matchICMPv6Type(ndSolicit), matchPayload(network, 8, ip.AsSlice())),
	}
}
