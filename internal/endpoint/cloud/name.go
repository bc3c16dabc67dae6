package cloud

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/dns/record"
	"github.com/baton-db/baton/internal/endpoint/dns/resolver"
	"github.com/baton-db/baton/internal/platform/clock"
)

// DNSOptions configures a DNSEndpoint.
type DNSOptions struct {
	Name string // fully qualified domain name
	Zone HostedZone
	// TTL is the normal time to live of the DNS record. After a failover or switchover, SwitchTTL
	// is used instead for the duration SwitchFor.
	TTL, SwitchTTL, SwitchFor time.Duration
	Cluster                   string // cluster name, stored in the epoch TXT record
	// NodeOf returns the node whose server has the given address.
	NodeOf   func(netip.Addr) (cluster.NodeName, bool)
	SiteVIPs record.SiteVIPs
	// Resolvers are DNS resolvers that clients use. They are expected to return the new address
	// after a change.
	Resolvers []netip.AddrPort
	// Now reads this host's clock. The default is clock.Now.
	Now func() cluster.Instant
}

// A HostedZone is a DNS zone hosted by a cloud vendor.
type HostedZone interface {
	// Records returns the zone's records for a name.
	Records(ctx context.Context, name string) ([]Record, error)
	// Apply makes the planned changes in the zone. It returns false if some changes are still to be
	// made, or if another writer changed the records first. The caller must then read the records
	// again.
	Apply(ctx context.Context, p ZoneChanges) (done bool, err error)
}

// An atomicZone is a DNS zone that changes a name's records and its epoch TXT record in one
// conditional request. It can also read both in one request.
type atomicZone interface {
	// listNameAndEpochRecords lists the records of the name and its epoch TXT record in one
	// request. The result may also contain other records. If isComplete is false, some of the
	// wanted records may be missing.
	listNameAndEpochRecords(ctx context.Context, name string) (all []Record, isComplete bool, err error)
}

// recordsNamed returns the records that have the given name.
func recordsNamed(all []Record, name string) []Record {
	return slices.DeleteFunc(slices.Clone(all), func(r Record) bool { return r.Name != name })
}

// Record is one DNS record in a vendor's zone.
type Record struct {
	ID    string // the vendor's record ID, if there is one
	Name  string // fully qualified, lower case, without the trailing dot
	Type  string // for example A, AAAA, CNAME or TXT
	Value string // a TXT value has no quotes
	TTL   uint32 // time to live in seconds
	// Line is the DNS resolution line: the group of clients that receive this DNS record, if the
	// vendor supports such groups. Empty means all clients.
	Line string
	// Disabled is true if the DNS record is not served to any client.
	Disabled bool
	// UnmanagedReason describes special treatment of the DNS record by the vendor, such as an alias
	// or a proxy. Error messages put this text after the DNS name.
	UnmanagedReason string

	raw any // the DNS record in the vendor's own format
}

// ZoneChanges describes the changes to make in a DNS zone. Every record ID in it identifies an
// existing record.
type ZoneChanges struct {
	// ToDelete lists the address and CNAME records of the name that must be deleted.
	ToDelete []Record
	// Address is the desired address record. If it has an ID, it replaces the record with that ID.
	// AddressUpToDate is true if that record needs no change.
	Address         Record
	AddressUpToDate bool
	// ExistingTXT lists the epoch TXT records that were read from the zone. EpochTXT is the desired
	// record, and no other should remain. If EpochTXT has an ID, it replaces the existing record
	// with that ID. StaleTXT lists the other existing records. EpochUpToDate is true if the record
	// that EpochTXT replaces needs no change.
	ExistingTXT, StaleTXT []Record
	EpochTXT              Record
	EpochUpToDate         bool
}

// DNSEndpoint manages one DNS name in a zone hosted by a cloud vendor. It implements
// endpoint.Endpoint, endpoint.PeriodicMaintainer and endpoint.QuotaLimitedEndpoint.
//
// It reads the name from the vendor's API, not from a resolver, and does not wait until a change
// has reached all of the vendor's name servers. An older epoch must not overwrite a name that a
// newer epoch has set, so the epoch is stored in a companion TXT record (package record). If the
// API supports conditional updates, both records change in one request, which fails if the epoch
// record has changed since it was read. Otherwise the epoch is written first and read back, which
// leaves a race window of one request.
type DNSEndpoint struct {
	record.ManagedName
	endpointName string // the endpoint's name in the configuration
	options      DNSOptions
	// observed holds the result of the last Observe call until DoPeriodicWork or Set is called.
	observed atomic.Pointer[record.Records]
	// isListTooLong is true if unrelated records have filled the response of
	// listNameAndEpochRecords. The name and its epoch TXT record are then read separately.
	isListTooLong atomic.Bool
}

// propagationDelay is how long a resolver may still return an old record after the record's TTL has
// passed. The vendor's name servers lag behind its API by up to a minute.
const propagationDelay = time.Minute

// OpenDNSEndpoint returns an endpoint for a DNS name. It does not connect to the vendor.
func OpenDNSEndpoint(name string, o DNSOptions) *DNSEndpoint {
	if o.Now == nil {
		o.Now = clock.Now
	}
	o.Name = canonicalName(o.Name)
	e := &DNSEndpoint{endpointName: name, options: o}
	e.ManagedName = record.ManagedName{Name: record.Name{Name: o.Name, Cluster: o.Cluster, NodeOf: o.NodeOf, SiteVIPs: o.SiteVIPs}, Now: o.Now, Write: e.writeRecords,
		TTLs:            record.TTLPolicy{Normal: o.TTL, AfterFailover: o.SwitchTTL, FailoverWindow: o.SwitchFor},
		ResolverChecker: resolver.Checker{Name: o.Name, Resolvers: o.Resolvers, MaxCacheAge: max(o.TTL, o.SwitchTTL) + propagationDelay, NodeOf: o.NodeOf}}
	return e
}

func canonicalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// Observe implements endpoint.Endpoint. A name that does not exist has an empty target.
func (e *DNSEndpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	e.observed.Store(nil)
	have, err := e.readRecords(ctx)
	if err != nil {
		return endpoint.Target{}, err
	}
	current := summarizeRecords(have)
	e.observed.Store(&current)
	return e.Name.TargetFromRecords(current)
}

// Set implements endpoint.Endpoint. Unlike DoPeriodicWork, it always reads the records again
// instead of using the result of the last Observe call.
func (e *DNSEndpoint) Set(ctx context.Context, target endpoint.Target) error {
	e.observed.Store(nil)
	return e.ManagedName.Set(ctx, target)
}

// RecheckDelays implements endpoint.QuotaLimitedEndpoint. A zone without conditional updates gets an
// additional check after 2 s, because a delayed write of the old primary can succeed in such a
// zone.
func (e *DNSEndpoint) RecheckDelays() []time.Duration {
	if _, isAtomic := e.options.Zone.(atomicZone); isAtomic {
		return []time.Duration{30 * time.Second}
	}
	return []time.Duration{2 * time.Second, 30 * time.Second}
}

// maxWriteAttempts limits how often writeRecords reads the DNS records and tries to change them.
const maxWriteAttempts = 8

func (e *DNSEndpoint) writeRecords(ctx context.Context, want record.DesiredRecords, isSatisfied func(record.Records) bool) error {
	if current := e.observed.Swap(nil); current != nil && isSatisfied(*current) {
		return nil
	}
	for range maxWriteAttempts {
		if err := ctx.Err(); err != nil {
			return err
		}
		have, err := e.readRecords(ctx)
		if err != nil {
			return err
		}
		current := summarizeRecords(have)
		if newer, ok := findNewerEpoch(current.TXTValues, want.EpochTXT); ok {
			return &endpoint.StaleEpochError{Endpoint: e.endpointName, Requested: want.EpochTXT.Epoch, Known: newer}
		}
		if isSatisfied(current) {
			return nil
		}
		if done, err := e.options.Zone.Apply(ctx, planZoneChanges(e.options.Name, have, want)); done || err != nil {
			return err
		}
	}
	return fmt.Errorf("set %s: the name or its epoch record changed between read and write in each of %d attempts", e.options.Name, maxWriteAttempts)
}

// findNewerEpoch searches the TXT values for an epoch of the same cluster that is higher than the
// given epoch. It returns the highest epoch, and whether it has found a higher one.
func findNewerEpoch(texts []string, than record.EpochTXT) (epoch cluster.Epoch, newer bool) {
	epoch = than.Epoch
	for _, text := range texts {
		if parsed, err := record.ParseEpochTXT(text); err == nil && parsed.Cluster == than.Cluster && parsed.Epoch > epoch {
			epoch, newer = parsed.Epoch, true
		}
	}
	return epoch, newer
}

// zoneRecords holds the DNS records of a name, and those at _baton.NAME, where the epoch is stored.
type zoneRecords struct{ name, epoch []Record }

// readRecords fetches the DNS records of the name and its epoch TXT record. If possible it uses one
// request, to save quota. Otherwise it sends two requests in parallel, because each API call is
// slow.
func (e *DNSEndpoint) readRecords(ctx context.Context) (zoneRecords, error) {
	if zone, isAtomic := e.options.Zone.(atomicZone); isAtomic && !e.isListTooLong.Load() {
		all, isComplete, err := zone.listNameAndEpochRecords(ctx, e.options.Name)
		if err != nil || isComplete {
			return zoneRecords{recordsNamed(all, e.options.Name), recordsNamed(all, record.EpochTXTName(e.options.Name))}, err
		}
		e.isListTooLong.Store(true)
	}

	var have zoneRecords
	var epochErr error
	var both sync.WaitGroup
	both.Go(func() { have.epoch, epochErr = e.options.Zone.Records(ctx, record.EpochTXTName(e.options.Name)) })
	var err error
	have.name, err = e.options.Zone.Records(ctx, e.options.Name)
	both.Wait()
	if err == nil || endpoint.RetryAfter(epochErr) > endpoint.RetryAfter(err) {
		err = epochErr // report only one error; if both calls fail, the cause is usually the same
	}
	return have, err
}

var addressTypes = [...]string{"A", "AAAA", "CNAME"}

// summarizeRecords converts the vendor's records to the vendor-independent record.Records.
func summarizeRecords(have zoneRecords) record.Records {
	var h record.Records
	for _, r := range have.name {
		address, err := netip.ParseAddr(r.Value)
		switch {
		case r.Disabled || !slices.Contains(addressTypes[:], r.Type):
		case r.UnmanagedReason != "":
			h.UnmanagedReason = r.UnmanagedReason
		case r.Line != "":
			h.UnmanagedReason = "has a separate record for some clients (" + r.Line + ")"
		case r.Type == "CNAME":
			h.Alias = r.Value
		case err == nil:
			if len(h.Addresses) == 0 {
				h.TTL = r.TTL
			}
			h.Addresses = append(h.Addresses, address)
		}
	}

	for _, r := range have.epoch {
		if r.Type == "TXT" && !r.Disabled {
			h.TXTValues = append(h.TXTValues, r.Value)
		}
	}
	return h
}

// planZoneChanges returns the changes that turn the existing records into the desired ones. It
// updates existing records where possible, because deleting and adding would leave a moment without
// a record.
func planZoneChanges(name string, have zoneRecords, want record.DesiredRecords) ZoneChanges {
	kind := "A"
	if want.Address.Is6() {
		kind = "AAAA"
	}
	p := ZoneChanges{
		Address:  Record{Name: name, Type: kind, Value: want.Address.String(), TTL: want.TTL},
		EpochTXT: Record{Name: record.EpochTXTName(name), Type: "TXT", Value: want.EpochTXT.String(), TTL: want.TTL},
	}
	var addressRecords []Record
	for _, r := range have.name {
		if slices.Contains(addressTypes[:], r.Type) {
			addressRecords = append(addressRecords, r)
		}
	}

	p.ToDelete, p.AddressUpToDate = chooseRecordToReuse(addressRecords, &p.Address)
	for _, r := range have.epoch {
		if r.Type == "TXT" {
			p.ExistingTXT = append(p.ExistingTXT, r)
		}
	}

	p.StaleTXT, p.EpochUpToDate = chooseRecordToReuse(p.ExistingTXT, &p.EpochTXT)
	return p
}

// chooseRecordToReuse chooses the existing record to update to want, preferably one with the same
// value, and stores its ID in want. It returns the remaining records, and whether the chosen record
// is already up to date. The TTL is compared only for address records.
func chooseRecordToReuse(existing []Record, want *Record) (rest []Record, upToDate bool) {
	kept := slices.IndexFunc(existing, func(r Record) bool { return canReuse(r, want) && r.Value == want.Value })
	if kept < 0 {
		kept = slices.IndexFunc(existing, func(r Record) bool { return canReuse(r, want) })
	}
	if kept < 0 {
		return existing, false
	}
	r := existing[kept]
	want.ID = r.ID
	return slices.Delete(slices.Clone(existing), kept, kept+1), r.Value == want.Value &&
		(r.TTL == want.TTL || r.Type == "TXT") && r.UnmanagedReason == ""
}

func canReuse(r Record, want *Record) bool { return r.Type == want.Type && r.Line == "" && !r.Disabled }

// recordWriter changes a zone whose API can modify only one record per request.
type recordWriter interface {
	add(ctx context.Context, r Record) error
	update(ctx context.Context, r Record) error
	remove(ctx context.Context, r Record) error
}

// applyOneRecordAtATime makes the planned changes with one request per record. If the epoch TXT
// record must change, it changes only that record and returns false. The caller then reads the
// records again before the address is changed.
func applyOneRecordAtATime(ctx context.Context, w recordWriter, p ZoneChanges) (done bool, err error) {
	drop, put, upToDate, done := p.ToDelete, p.Address, p.AddressUpToDate, true
	if !p.EpochUpToDate || len(p.StaleTXT) > 0 {
		drop, put, upToDate, done = p.StaleTXT, p.EpochTXT, p.EpochUpToDate, false
	}
	for _, r := range drop {
		if err := w.remove(ctx, r); err != nil {
			return false, err
		}
	}

	switch {
	case upToDate:
		return done, nil
	case put.ID == "":
		return done, w.add(ctx, put)
	}
	return done, w.update(ctx, put)
}

// quoteTXT adds the quotes that zone files and some vendors require around a TXT value.
func quoteTXT(text string) string { return `"` + text + `"` }

func unquoteTXT(text string) string {
	if t, ok := strings.CutPrefix(text, `"`); ok {
		return strings.TrimSuffix(t, `"`)
	}
	return text
}

// hasErrorCode reports whether err is an apiError with one of the given codes.
func hasErrorCode(err error, codes ...string) bool {
	var f *apiError
	return errors.As(err, &f) && slices.Contains(codes, f.Code)
}
