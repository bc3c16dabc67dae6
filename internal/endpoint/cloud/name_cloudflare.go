package cloud

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// CloudflareZone is a DNS zone hosted by Cloudflare. A batch of changes is atomic, and every record
// has a unique ID. To replace the epoch record, the batch deletes the record that was read and adds
// a new one, so it fails if that record no longer exists.
type CloudflareZone struct {
	Cloudflare
	Zone string // zone ID
}

type cloudflareRecord struct {
	ID      string `json:"id,omitempty"`
	Type    string `json:"type,omitempty"`
	Name    string `json:"name,omitempty"`
	Content string `json:"content,omitempty"`
	TTL     uint32 `json:"ttl,omitempty"`
	Proxied *bool  `json:"proxied,omitempty"`
}

// cloudflarePageSize is the number of records that one request asks for.
const cloudflarePageSize = 100

// Records implements Zone.
func (z *CloudflareZone) Records(ctx context.Context, name string) ([]Record, error) {
	all, err := z.list(ctx, "name.exact", name)
	return recordsNamed(all, name), err
}

// listNameAndEpochRecords implements atomicZone. One suffix filter finds both NAME and its epoch TXT
// record, _baton.NAME.
func (z *CloudflareZone) listNameAndEpochRecords(ctx context.Context, name string) ([]Record, bool, error) {
	all, err := z.list(ctx, "name.endswith", name)
	return all, len(all) < cloudflarePageSize, err
}

// list returns the first page of the records that match a filter.
func (z *CloudflareZone) list(ctx context.Context, filter, name string) ([]Record, error) {
	var got []cloudflareRecord
	if err := z.callDNS(ctx, http.MethodGet, z.Zone, "",
		url.Values{filter: {name}, "per_page": {strconv.Itoa(cloudflarePageSize)}}, nil, &got); err != nil {
		return nil, err
	}
	var all []Record
	for _, g := range got {
		r := Record{ID: g.ID, Name: canonicalName(g.Name), Type: g.Type, Value: unquoteTXT(g.Content), TTL: g.TTL}
		if g.Proxied != nil && *g.Proxied {
			r.UnmanagedReason = "is proxied by Cloudflare, which does not forward database connections"
		}
		all = append(all, r)
	}
	return all, nil
}

// Apply implements Zone.
func (z *CloudflareZone) Apply(ctx context.Context, p ZoneChanges) (bool, error) {
	var batch struct {
		Deletes []cloudflareRecord `json:"deletes,omitempty"`
		Patches []cloudflareRecord `json:"patches,omitempty"`
		Posts   []cloudflareRecord `json:"posts,omitempty"`
	}

	for _, all := range [][]Record{p.ToDelete, p.ExistingTXT} {
		for _, r := range all {
			batch.Deletes = append(batch.Deletes, cloudflareRecord{ID: r.ID})
		}
	}

	notProxied := new(bool)
	address := cloudflareRecord{ID: p.Address.ID, Type: p.Address.Type, Name: p.Address.Name, Content: p.Address.Value,
		TTL: p.Address.TTL, Proxied: notProxied}
	if address.ID != "" {
		batch.Patches = append(batch.Patches, address)
	} else {
		batch.Posts = append(batch.Posts, address)
	}

	batch.Posts = append(batch.Posts, cloudflareRecord{Type: "TXT", Name: p.EpochTXT.Name,
		Content: quoteTXT(p.EpochTXT.Value), TTL: p.EpochTXT.TTL})
	err := z.callDNS(ctx, http.MethodPost, z.Zone, "/batch", nil, batch, nil)
	if hasErrorCode(err, "81044", "81057", "81058") { // Cloudflare's codes for a DNS record that is missing or already exists
		return false, nil
	}
	return err == nil, err
}
