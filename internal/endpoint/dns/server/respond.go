package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxUDPSize is the maximum size of a UDP response. It avoids IP fragmentation on all common
// networks (DNS flag day 2020).
const maxUDPSize = 1232

// query is one DNS query, with details about how it was received.
type query struct {
	msg           *dns.Msg
	overTCP       bool
	fromSecondary bool // True if the sender is a secondary name server and may transfer the zone.
	receivedAt    cluster.Instant
}

// rejectReason says why a query was rejected. It is used to count rejections in the log, and is
// empty if the query succeeded.
type rejectReason string

const (
	rejectWrongZone      rejectReason = "for another zone"
	rejectUnsupported    rejectReason = "of a kind that is not supported"
	rejectTransferDenied rejectReason = "for the whole zone, by one that is no secondary"
	rejectStateUnknown   rejectReason = "although this node does not know the answer"
	rejectMalformed      rejectReason = "that are no proper questions"
)

// respond builds the response to one query from the zone's contents. c is nil if the cluster state
// is not known yet.
func (z Zone) respond(q query, c *zoneContents) (*dns.Msg, rejectReason) {
	m := new(dns.Msg)
	m.SetReply(q.msg)
	m.RecursionAvailable = false
	m.Compress = true
	fail := func(code int, reason rejectReason, extended uint16, text string) (*dns.Msg, rejectReason) {
		m.Rcode = code
		addEDNS(m, q.msg, extended, text)
		return m, reason
	}

	if len(q.msg.Question) != 1 {
		return fail(dns.RcodeFormatError, rejectMalformed, dns.ExtendedErrorCodeOther, "a query must contain exactly one question")
	}
	question := q.msg.Question[0]
	name := dns.CanonicalName(question.Name)
	edns := q.msg.IsEdns0()
	switch {
	case edns != nil && edns.Version() != 0:
		return fail(dns.RcodeBadVers, rejectMalformed, dns.ExtendedErrorCodeOther, "only EDNS version 0 is supported")
	case q.msg.Opcode != dns.OpcodeQuery:
		return fail(dns.RcodeNotImplemented, rejectUnsupported, dns.ExtendedErrorCodeNotSupported, "")
	case question.Qclass != dns.ClassINET && question.Qclass != dns.ClassANY,
		!dns.IsSubDomain(dns.CanonicalName(z.Name), name):
		return fail(dns.RcodeRefused, rejectWrongZone, dns.ExtendedErrorCodeNotAuthoritative, "")
	case c == nil:
		return fail(dns.RcodeServerFailure, rejectStateUnknown, dns.ExtendedErrorCodeNotReady,
			"this node has not yet read the current primary from the store")
	}

	if age := q.receivedAt.Sub(c.snapshot.LastStoreContact); age > z.MaxStaleness {
		return fail(dns.RcodeServerFailure, rejectStateUnknown, dns.ExtendedErrorCodeOther,
			fmt.Sprintf("this node has had no contact with the store for %s", age.Round(time.Second)))
	}
	switch question.Qtype {
	case dns.TypeAXFR, dns.TypeIXFR:
		switch {
		case name != c.origin:
			return fail(dns.RcodeRefused, rejectWrongZone, dns.ExtendedErrorCodeNotAuthoritative, "")
		case !q.fromSecondary:
			return fail(dns.RcodeRefused, rejectTransferDenied, dns.ExtendedErrorCodeProhibited,
				"only servers listed in dns.secondaries may transfer the zone")
		}
		m.Authoritative = true
		m.Answer = c.transferRecords(q)
		return truncateResponse(m, q), ""
	}

	m.Authoritative = true
	found, exists := c.lookup(name, question.Qtype)
	switch {
	case question.Qtype == dns.TypeANY && len(c.names[name]) > 0:
		// Do not return all records for an ANY query, because attackers use such queries to get
		// large responses (RFC 8482, section 4.2).
		m.Answer = []dns.RR{&dns.HINFO{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeHINFO, Class: dns.ClassINET,
			Ttl: c.soa.Hdr.Ttl}, Cpu: "RFC8482"}}
	case len(found) > 0:
		m.Answer = rotateRecords(found, q.msg.Id)
		m.Extra = c.additionalRecords(found)
	default: // No record matches, so send a negative response (RFC 2308).
		m.Ns = []dns.RR{c.soa}
		if !exists {
			m.Rcode = dns.RcodeNameError
		}
	}

	addEDNS(m, q.msg, 0, "")
	return truncateResponse(m, q), ""
}

// transferRecords returns the records of a zone transfer. It returns only the SOA record if the
// secondary is up to date or must retry over TCP (RFC 5936, RFC 1995).
func (c *zoneContents) transferRecords(q query) []dns.RR {
	if q.msg.Question[0].Qtype == dns.TypeIXFR {
		for _, rr := range q.msg.Ns {
			if has, is := rr.(*dns.SOA); is && int32(c.soa.Serial-has.Serial) <= 0 {
				return []dns.RR{c.soa}
			}
		}
	}
	if !q.overTCP {
		return []dns.RR{c.soa}
	}
	return append(append([]dns.RR{c.soa}, c.records...), c.soa)
}

// rotateRecords returns the records rotated by offset, which differs from query to query. This
// spreads the load of clients that always use the first record.
func rotateRecords(records []dns.RR, offset uint16) []dns.RR {
	n := int(offset) % len(records)
	return slices.Concat(records[n:], records[:n])
}

// additionalRecords returns the address records of the NS and SRV targets that are in the zone.
func (c *zoneContents) additionalRecords(records []dns.RR) (more []dns.RR) {
	for _, rr := range records {
		var name string
		switch rr := rr.(type) {
		case *dns.NS:
			name = rr.Ns
		case *dns.SRV:
			name = rr.Target
		default:
			continue
		}
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			found, _ := c.lookup(name, kind)
			more = append(more, found...)
		}
	}
	return more
}

// addEDNS adds an EDNS record to the response if the request has one. In an error response, the
// record includes the reason as an extended DNS error (RFC 8914).
func addEDNS(response, request *dns.Msg, extendedCode uint16, text string) {
	edns := request.IsEdns0()
	if edns == nil || response.IsEdns0() != nil {
		return
	}
	response.SetEdns0(maxUDPSize, edns.Do())
	if response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError {
		opt := response.IsEdns0()
		opt.Option = append(opt.Option, &dns.EDNS0_EDE{InfoCode: extendedCode, ExtraText: text})
	}
}

// truncateResponse truncates a response to the size that the client accepts.
func truncateResponse(m *dns.Msg, q query) *dns.Msg {
	size := dns.MaxMsgSize
	if !q.overTCP {
		size = dns.MinMsgSize
		if edns := q.msg.IsEdns0(); edns != nil {
			size = min(max(int(edns.UDPSize()), dns.MinMsgSize), maxUDPSize)
		}
	}
	m.Truncate(size)
	return m
}

// describeQuery formats a query for the log.
func describeQuery(m *dns.Msg) string {
	if m == nil || len(m.Question) != 1 {
		return "(not parsed)"
	}
	q := m.Question[0]
	return fmt.Sprintf("%.80q %s", strings.ToLower(q.Name), dns.Type(q.Qtype))
}
