package lab

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/miekg/dns"
)

// BINDSerial returns the serial number of the zone that the agents update. Every change of a record
// increases it.
func (v *Prober) BINDSerial(ctx context.Context) (uint32, error) {
	answer, err := v.exchangeDNS(ctx, "cl", v.bindAddress(), new(dns.Msg).SetQuestion(bindZone, dns.TypeSOA), nil)
	if err != nil {
		return 0, err
	}
	for _, rr := range answer.Answer {
		if soa, ok := rr.(*dns.SOA); ok {
			return soa.Serial, nil
		}
	}
	return 0, fmt.Errorf("query the serial of %s: the response (%s) has no SOA record", bindZone, dns.RcodeToString[answer.Rcode])
}

// ResolveInAgentsZone asks a node for the IPv4 addresses of a label in the built-in zone.
func (v *Prober) ResolveInAgentsZone(ctx context.Context, node, label string) ([]netip.Addr, error) {
	return v.resolve(ctx, "cl", v.address(node)+":53", label+"."+agentsZone)
}
