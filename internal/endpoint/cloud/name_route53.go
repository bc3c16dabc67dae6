package cloud

import (
	"context"
	"encoding/xml"
	"errors"
	"net/url"
	"slices"
	"strings"
)

// Route53 is a hosted zone of AWS Route 53. A batch of changes is atomic, and a deletion must
// specify the exact record set. A batch therefore replaces the epoch TXT record only if that record
// has not changed since it was read.
type Route53 struct {
	AWS
	Zone string // hosted zone ID
}

// resourceRecordSet is a Route 53 resource record set. It keeps its original XML, because a request
// to delete the set must repeat that XML.
type resourceRecordSet struct {
	Inner           string `xml:",innerxml"`
	Name            string
	Type            string
	SetIdentifier   string
	TTL             uint32
	Values          []string `xml:"ResourceRecords>ResourceRecord>Value"`
	AliasTargetName string   `xml:"AliasTarget>DNSName"`
}

// Records implements Zone.
func (z *Route53) Records(ctx context.Context, name string) ([]Record, error) {
	all, _, err := z.listNameAndEpochRecords(ctx, name)
	return recordsNamed(all, name), err
}

// listNameAndEpochRecords implements atomicZone. Route 53 sorts names by their labels from right to
// left, so the subdomains of NAME, including _baton.NAME, are listed directly after NAME.
func (z *Route53) listNameAndEpochRecords(ctx context.Context, name string) ([]Record, bool, error) {
	var answer struct {
		NextRecordName string              // the first name of the next page; empty on the last page
		Sets           []resourceRecordSet `xml:"ResourceRecordSets>ResourceRecordSet"`
	}
	// The API lists record sets in name order, starting at this name.
	query := url.Values{"name": {name}, "maxitems": {"100"}}
	if err := z.callRoute53(ctx, "ListResourceRecordSets", "GET", "hostedzone/"+z.Zone+"/rrset",
		query, nil, &answer); err != nil {
		return nil, false, err
	}
	var all []Record
	for i, s := range answer.Sets {
		r := Record{Name: canonicalName(s.Name), Type: s.Type, TTL: s.TTL, raw: &answer.Sets[i]}
		switch {
		case s.AliasTargetName != "":
			r.UnmanagedReason = "is a Route 53 alias for " + strings.TrimSuffix(s.AliasTargetName, ".")
			s.Values = []string{""}
		case s.SetIdentifier != "":
			r.UnmanagedReason, r.Line = "has a Route 53 routing policy ("+s.SetIdentifier+")", s.SetIdentifier
		}
		for _, v := range s.Values {
			r.Value = unquoteTXT(v)
			all = append(all, r)
		}
	}

	next := canonicalName(answer.NextRecordName)
	return all, next != name && !strings.HasSuffix(next, "."+name), nil
}

// route53Change is one entry of a change batch. It contains either a record set exactly as it
// was read, or a single record.
type route53Change struct {
	Action string
	Set    struct {
		InnerXML string  `xml:",innerxml"`
		Name     string  `xml:",omitempty"`
		Type     string  `xml:",omitempty"`
		TTL      *uint32 `xml:",omitempty"`
		Value    *string `xml:"ResourceRecords>ResourceRecord>Value"`
	} `xml:"ResourceRecordSet"`
}

func (c *route53Change) setRecord(r Record, value string) {
	c.Set.Name, c.Set.Type, c.Set.TTL, c.Set.Value = r.Name+".", r.Type, &r.TTL, &value
}

// Apply implements Zone.
func (z *Route53) Apply(ctx context.Context, p ZoneChanges) (bool, error) {
	batch := struct {
		XMLName xml.Name        `xml:"https://route53.amazonaws.com/doc/2013-04-01/ ChangeResourceRecordSetsRequest"`
		Changes []route53Change `xml:"ChangeBatch>Changes>Change"`
	}{}
	deleted := map[*resourceRecordSet]bool{}
	for _, r := range slices.Concat(p.ToDelete, p.ExistingTXT) {
		s := r.raw.(*resourceRecordSet)
		// UPSERT replaces a record set that has the same type as the new address record and no
		// routing policy, so such a set needs no DELETE.
		if deleted[s] || s.Type == p.Address.Type && s.SetIdentifier == "" {
			continue
		}
		deleted[s] = true
		c := route53Change{Action: "DELETE"}
		c.Set.InnerXML = s.Inner
		batch.Changes = append(batch.Changes, c)
	}

	create, upsert := route53Change{Action: "CREATE"}, route53Change{Action: "UPSERT"}
	create.setRecord(p.EpochTXT, quoteTXT(p.EpochTXT.Value))
	upsert.setRecord(p.Address, p.Address.Value)
	batch.Changes = append(batch.Changes, create, upsert)
	err := z.callRoute53(ctx, "ChangeResourceRecordSets", "POST", "hostedzone/"+z.Zone+"/rrset", nil, batch, nil)
	if isWriteConflict(err) {
		return false, nil
	}
	return err == nil, err
}

// isWriteConflict reports whether a batch was rejected because the records that it replaces have
// changed.
func isWriteConflict(err error) bool {
	var f *apiError
	return errors.As(err, &f) && f.Code == "InvalidChangeBatch" && slices.ContainsFunc(
		[]string{"but it was not found", "do not match the current values", "but it already exists"},
		func(fragment string) bool { return strings.Contains(f.Message, fragment) })
}
