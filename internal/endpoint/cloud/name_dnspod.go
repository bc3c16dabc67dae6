package cloud

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// DNSPod is a zone of Tencent Cloud's DNSPod. Records are changed one at a time, by ID. A new
// record appears in the API's record list only after about half a minute. Until then, the record is
// fetched by its ID.
type DNSPod struct {
	Tencent
	Zone string // domain name of the zone

	mu              sync.Mutex
	unlistedRecords []notYetListedRecord
}

// notYetListedRecord is a record that has been added but does not appear in the API's record list
// yet. Its ID is unknown if another writer added it first, because DNSPod then only reports that an
// identical record exists.
type notYetListedRecord struct {
	Record
	addedAt time.Time
}

// listIndexDelay is a generous upper limit for the time until a new record appears in the record
// list.
const listIndexDelay = time.Minute

// dnspodDefaultLine is DNSPod's name for the resolution line (group of DNS clients) that covers all
// clients.
const dnspodDefaultLine = "默认"

// dnspodRecordParams describes a record in an API request.
type dnspodRecordParams struct {
	Domain       string
	RecordID     uint64 `json:"RecordId,omitempty"`
	SubDomain    string `json:",omitempty"`
	RecordType   string `json:",omitempty"`
	RecordLine   string `json:",omitempty"`
	RecordLineID string `json:"RecordLineId,omitempty"`
	Value        string `json:",omitempty"`
	TTL          uint32 `json:",omitempty"`
}

// Records implements Zone.
func (z *DNSPod) Records(ctx context.Context, name string) ([]Record, error) {
	var answer struct {
		RecordList []struct {
			RecordID                        uint64 `json:"RecordId"`
			Name, Type, Value, Line, Status string
			TTL                             uint32
		}
	}

	request := struct {
		Domain, Subdomain string
		Limit             int
	}{z.Zone, relativeName(name, z.Zone), 100}
	err := z.callDNSPod(ctx, "DescribeRecordList", request, &answer)
	if err != nil && !hasErrorCode(err, "ResourceNotFound.NoDataOfRecord") {
		return nil, err
	}
	var all []Record
	for _, r := range answer.RecordList {
		if strings.EqualFold(r.Name, request.Subdomain) {
			all = append(all, Record{ID: strconv.FormatUint(r.RecordID, 10), Name: name, Type: r.Type,
				Value: unquoteTXT(r.Value), TTL: r.TTL,
				Line: normalizeResolutionLine(r.Line, dnspodDefaultLine, "Default"), Disabled: strings.EqualFold(r.Status, "DISABLE")})
		}
	}
	return z.appendNotYetListedRecords(ctx, name, all)
}

// appendNotYetListedRecords appends the records of a name that are too new to be in the record list.
func (z *DNSPod) appendNotYetListedRecords(ctx context.Context, name string, listed []Record) ([]Record, error) {
	z.mu.Lock()
	z.unlistedRecords = slices.DeleteFunc(z.unlistedRecords, func(n notYetListedRecord) bool {
		return time.Since(n.addedAt) > listIndexDelay || slices.ContainsFunc(listed, func(r Record) bool {
			return r.Name == n.Name && (r.ID == n.ID || n.ID == "" && r.Type == n.Type)
		})
	})
	unlisted := slices.Clone(z.unlistedRecords)
	z.mu.Unlock()

	for _, n := range unlisted {
		if n.Name != name {
			continue
		}
		r, there, err := n.Record, true, error(nil)
		if n.ID != "" {
			r, there, err = z.getByID(ctx, n.Record)
		}
		if err != nil {
			return nil, err
		}
		if there {
			listed = append(listed, r)
		}
	}
	return listed, nil
}

// getByID fetches the current state of a record by its ID.
func (z *DNSPod) getByID(ctx context.Context, r Record) (current Record, exists bool, err error) {
	var answer struct {
		RecordInfo struct {
			RecordType, Value, RecordLine string
			TTL, Enabled                  uint32
		}
	}

	err = z.callDNSPod(ctx, "DescribeRecord", dnspodRecordParams{Domain: z.Zone, RecordID: z.recordParams(r).RecordID}, &answer)
	if hasErrorCode(err, "InvalidParameter.RecordIdInvalid", "ResourceNotFound.NoDataOfRecord") {
		return r, false, nil
	}
	if f := (*apiError)(nil); errors.As(err, &f) && f.kind() == kindPermissionDenied {
		return r, true, nil // The credentials allow only listing, so assume that the record is unchanged.
	}
	info := answer.RecordInfo
	r.Type, r.Value, r.TTL, r.Line, r.Disabled = info.RecordType, unquoteTXT(info.Value), info.TTL,
		normalizeResolutionLine(info.RecordLine, dnspodDefaultLine, "Default"), info.Enabled == 0
	return r, err == nil, err
}

// Apply implements Zone.
func (z *DNSPod) Apply(ctx context.Context, p ZoneChanges) (bool, error) {
	return applyOneRecordAtATime(ctx, z, p)
}

func (z *DNSPod) recordParams(r Record) dnspodRecordParams {
	id, _ := strconv.ParseUint(r.ID, 10, 64) // parsing cannot fail, because the ID was formatted from a number
	return dnspodRecordParams{Domain: z.Zone, RecordID: id, SubDomain: relativeName(r.Name, z.Zone), RecordType: r.Type,
		RecordLine: dnspodDefaultLine, RecordLineID: "0", Value: r.Value, TTL: r.TTL}
}

func (z *DNSPod) add(ctx context.Context, r Record) error {
	var created struct {
		RecordID uint64 `json:"RecordId"`
	}
	err := z.callDNSPod(ctx, "CreateRecord", z.recordParams(r), &created)
	if err != nil && !hasErrorCode(err, "InvalidParameter.DomainRecordExist") {
		return err
	}
	if err == nil {
		r.ID = strconv.FormatUint(created.RecordID, 10)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.unlistedRecords = append(z.unlistedRecords, notYetListedRecord{r, time.Now()})
	return nil
}

func (z *DNSPod) update(ctx context.Context, r Record) error {
	return z.callDNSPod(ctx, "ModifyRecord", z.recordParams(r), nil)
}

func (z *DNSPod) remove(ctx context.Context, r Record) error {
	if r.ID == "" {
		return nil // the DNS record is removed later, when the API lists it with an ID
	}
	return z.callDNSPod(ctx, "DeleteRecord", dnspodRecordParams{Domain: z.Zone, RecordID: z.recordParams(r).RecordID}, nil)
}
