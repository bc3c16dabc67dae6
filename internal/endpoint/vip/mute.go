package vip

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A muted host keeps a VIP and its connections, but neighbours cannot learn the VIP's location from
// it. It does not reply to ARP or neighbour discovery for the VIP, and it does not use the VIP as
// the source of its own requests. This makes make-before-break possible. One nftables table per
// family implements it, only for the cluster's VIPs. The tables remain if the agent dies, because
// the host would otherwise become a second owner.

// MuteTable returns the name of the tables (families arp and ip6) that mute a
// cluster's addresses.
func MuteTable(clusterName string) string { return "baton_" + clusterName + "_mute" }

// SuppressARP atomically blocks ARP and neighbour discovery for the cluster's VIPs on this host, and stops
// the announcements of Run. It is idempotent.
func (s *Set) SuppressARP(_ context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.muted = true
	if err := s.applyTables(s.muteTables()); err != nil {
		return fmt.Errorf("mute the VIPs with nftables: %w", err)
	}
	return nil
}

// Unmute lets this host reply for the VIPs again. Call Reannounce or Bind to update the neighbours.
func (s *Set) ResumeARP(_ context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.unmuteLocked()
	return err
}

// unmuteLocked removes the mute tables and returns them. The caller holds mu.
func (s *Set) unmuteLocked() ([]Leftover, error) {
	removed, err := s.removeTables(MuteTable(s.cfg.tableName()))
	if err != nil {
		return nil, fmt.Errorf("unmute the VIPs: %w", err)
	}
	s.muted = false
	return removed, nil
}

// isMuteInstalled reports whether the kernel has all mute rules for all families.
func (s *Set) isMuteInstalled() (bool, error) { return s.hasTables(s.muteTables()) }

// muteTables returns the nftables tables that mute the configured VIPs.
func (s *Set) muteTables() (tables []table) {
	for _, f := range []nftables.TableFamily{nftables.TableFamilyARP, nftables.TableFamilyIPv6} {
		var in, out [][]expr.Any
		for _, a := range s.cfg.Addresses {
			if a.IP.Is4() == (f == nftables.TableFamilyARP) {
				inbound, outbound := muteRules(a.IP)
				in, out = append(in, inbound), append(out, outbound...)
			}
		}
		if len(in) > 0 {
			tables = append(tables, table{name: MuteTable(s.cfg.tableName()), family: f,
				priority: nftables.ChainPriorityFilter, chains: []chain{{chainIn, in}, {chainOut, out}}})
		}
	}
	return tables
}

// muteRules returns the rules that mute one address. The inbound rule drops requests for it. The
// outbound rules drop replies for it, and our own requests that use it as the source.
func muteRules(ip netip.Addr) (inbound []expr.Any, outbound [][]expr.Any) {
	const network, transport = expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	if ip.Is4() { // arp daddr ip; arp saddr ip
		return dropRule(matchPayload(network, 24, ip.AsSlice())), [][]expr.Any{dropRule(matchPayload(network, 14, ip.AsSlice()))}
	}
	return dropRule(matchICMPv6Type(ndSolicit), matchPayload(transport, 8, ip.AsSlice())), [][]expr.Any{
		dropRule(matchICMPv6Type(ndAdvert), matchPayload(transport, 8, ip.AsSlice())),
		dropRule(matchICMPv6Type(ndSolicit), matchPayload(network, 8, ip.AsSlice())),
	}
}
