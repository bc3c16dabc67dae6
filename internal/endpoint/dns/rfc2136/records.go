package rfc2136

import (
	"net/netip"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/endpoint/dns/record"
)

// authoritativeRecords holds the records that an authoritative server returned for a name.
type authoritativeRecords struct {
	record.Records
	epochRRs []dns.RR // the epoch TXT records, exactly as read
}

// buildUpdate returns the update that replaces the existing records with the desired ones. The
// server rejects it if the epoch record has changed since it was read.
func buildUpdate(o Options, want record.DesiredRecords, have authoritativeRecords) *dns.Msg {
	m := new(dns.Msg)
	m.SetUpdate(o.Zone)
	epochTXT := &dns.TXT{Hdr: rrHeader(record.EpochTXTName(o.Name), dns.TypeTXT, want.TTL), Txt: []string{want.EpochTXT.String()}}
	if len(have.epochRRs) == 0 {
		m.RRsetNotUsed([]dns.RR{epochTXT})
	} else {
		var read []dns.RR
		for _, t := range have.epochRRs {
			read = append(read, dns.Copy(t))
		}
		m.Used(read)
	}

	// Remove the A, AAAA and CNAME records. A client that prefers a remaining record of another
	// type would still connect to the wrong host.
	var all []dns.RR
	for _, kind := range []uint16{dns.TypeCNAME, dns.TypeA, dns.TypeAAAA} {
		all = append(all, &dns.ANY{Hdr: rrHeader(o.Name, kind, 0)})
	}
	m.RemoveRRset(append(all, epochTXT))
	m.Insert([]dns.RR{addressRecord(o.Name, want.Address, want.TTL), epochTXT})
	return m
}

func rrHeader(name string, kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

func addressRecord(name string, a netip.Addr, ttl uint32) dns.RR {
	if a.Is4() {
		return &dns.A{Hdr: rrHeader(name, dns.TypeA, ttl), A: a.AsSlice()}
	}
	return &dns.AAAA{Hdr: rrHeader(name, dns.TypeAAAA, ttl), AAAA: a.AsSlice()}
}
