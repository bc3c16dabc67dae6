package cloud

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// AliDNS is a zone of Alibaba Cloud DNS. It changes one record at a time, by its ID.
type AliDNS struct {
	Aliyun
	Zone string // domain name of the zone
}

// relativeName returns name relative to its zone, or "@" for the zone apex.
func relativeName(name, zone string) string {
	if name == zone {
		return "@"
	}
	return strings.TrimSuffix(name, "."+zone)
}

// normalizeResolutionLine returns "" for the vendor's default resolution line (the group of all DNS clients),
// and any other line unchanged.
func normalizeResolutionLine(vendorLine string, defaultLines ...string) string {
	if slices.Contains(defaultLines, vendorLine) {
		return ""
	}
	return vendorLine
}

// Records implements Zone.
func (z *AliDNS) Records(ctx context.Context, name string) ([]Record, error) {
	var answer struct {
		DomainRecords struct {
			Record []struct {
				RecordID                      string `json:"RecordId"`
				RR, Type, Value, Line, Status string
				TTL                           uint32
			}
		}
	}

	err := z.callDNS(ctx, "DescribeSubDomainRecords",
		url.Values{"SubDomain": {name}, "DomainName": {z.Zone}, "PageSize": {"100"}}, &answer)
	if err != nil {
		return nil, err
	}
	var all []Record
	for _, r := range answer.DomainRecords.Record {
		if strings.EqualFold(r.RR, relativeName(name, z.Zone)) {
			all = append(all, Record{ID: r.RecordID, Name: name, Type: r.Type, Value: unquoteTXT(r.Value), TTL: r.TTL,
				Line: normalizeResolutionLine(r.Line, "default"), Disabled: strings.EqualFold(r.Status, "DISABLE")})
		}
	}
	return all, nil
}

// Apply implements Zone.
func (z *AliDNS) Apply(ctx context.Context, p ZoneChanges) (bool, error) {
	return applyOneRecordAtATime(ctx, z, p)
}

func (z *AliDNS) params(r Record) url.Values {
	return url.Values{"RR": {relativeName(r.Name, z.Zone)}, "Type": {r.Type}, "Value": {r.Value},
		"TTL": {strconv.Itoa(int(r.TTL))}, "Line": {"default"}}
}

func (z *AliDNS) add(ctx context.Context, r Record) error {
	params := z.params(r)
	params.Set("DomainName", z.Zone)
	return z.callDNS(ctx, "AddDomainRecord", params, nil)
}

func (z *AliDNS) update(ctx context.Context, r Record) error {
	params := z.params(r)
	params.Set("RecordId", r.ID)
	return z.callDNS(ctx, "UpdateDomainRecord", params, nil)
}

func (z *AliDNS) remove(ctx context.Context, r Record) error {
	return z.callDNS(ctx, "DeleteDomainRecord", url.Values{"RecordId": {r.ID}}, nil)
}
