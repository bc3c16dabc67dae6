// Package record implements the provider-independent logic of DNS endpoints: it derives the target
// of a name from its records, and computes the records for a new target.
//
// That logic is pure and queries no server. An older epoch must not overwrite a name that a newer
// epoch has set, so every writer first compares the epoch that is stored in a TXT record at
// _baton.NAME.
package record

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// EpochTXT is the content of the TXT record at _baton.NAME. It stores the cluster, the epoch and
// the node for which the DNS name was last set.
type EpochTXT struct {
	Cluster string
	Epoch   cluster.Epoch
	Node    cluster.NodeName
}

// EpochTXTName returns the DNS name of the epoch TXT record for a name.
func EpochTXTName(name string) string { return "_baton." + name }

const epochTXTFormat = "cluster=%s epoch=%d node=%s"

func (r EpochTXT) String() string { return fmt.Sprintf(epochTXTFormat, r.Cluster, r.Epoch, r.Node) }

// ParseEpochTXT parses the output of EpochTXT.String.
func ParseEpochTXT(text string) (r EpochTXT, err error) {
	if _, err := fmt.Sscanf(text, epochTXTFormat, &r.Cluster, &r.Epoch, &r.Node); err != nil || r.String() != text {
		return EpochTXT{}, fmt.Errorf("contains %.80q, which was not written by Baton", text)
	}
	return r, nil
}

// Records summarizes the DNS records of a name and its epoch TXT record at _baton.NAME.
type Records struct {
	Addresses       []netip.Addr
	TTL             uint32   // TTL of the first address, in seconds
	Alias           string   // CNAME target
	UnmanagedReason string   // any other reason why the name does not point to a node, for error messages
	TXTValues       []string // values of the TXT records at _baton.NAME
}

// EpochTXT parses the epoch TXT record. It fails unless there is exactly one valid record.
func (h Records) EpochTXT() (EpochTXT, error) {
	switch len(h.TXTValues) {
	case 0:
		return EpochTXT{}, errors.New("has no TXT record written by Baton")
	case 1:
		return ParseEpochTXT(h.TXTValues[0])
	}
	return EpochTXT{}, fmt.Errorf("has %d TXT records, but Baton writes only one", len(h.TXTValues))
}

// Matches reports whether the records equal the desired ones, ignoring the TTL.
func (h Records) Matches(w DesiredRecords) bool {
	stored, err := h.EpochTXT()
	return err == nil && w.AcceptsEpochTXT(stored) && h.Alias == "" && h.UnmanagedReason == "" &&
		slices.Equal(h.Addresses, []netip.Addr{w.Address})
}

// DesiredRecords describes the records that a name should have.
type DesiredRecords struct {
	EpochTXT EpochTXT
	Address  netip.Addr
	TTL      uint32 // time to live in seconds

	interchangeableNodes []cluster.NodeName // An existing TXT record that names one of these nodes may stay.
}

// AcceptsEpochTXT reports whether an existing epoch TXT record may stay unchanged. After a failover
// within a site, the record of an earlier primary of that site stays, so that the zone does not
// change. The epoch in that record is still high enough to reject every earlier primary of another
// site.
//
// After "baton recover" has started a new generation, the record is always rewritten. A primary of
// the lost site must stop when it finds the new epoch there.
func (w DesiredRecords) AcceptsEpochTXT(stored EpochTXT) bool {
	want := w.EpochTXT
	return stored == want || stored.Cluster == want.Cluster && slices.Contains(w.interchangeableNodes, stored.Node) &&
		stored.Epoch < want.Epoch && stored.Epoch.Generation() == want.Epoch.Generation()
}

// NewDesiredRecords returns the records that point a cluster's name to target.
func NewDesiredRecords(name, cluster string, target endpoint.Target, ttl uint32) (DesiredRecords, error) {
	if target.Node == "" || len(target.Addresses) == 0 {
		return DesiredRecords{}, fmt.Errorf("point %s to %s: the target has no address", name, target)
	}
	return DesiredRecords{EpochTXT: EpochTXT{cluster, target.Epoch, target.Node}, Address: target.Addresses[0].Unmap(), TTL: ttl}, nil
}

// Name is a DNS name that belongs to a cluster.
type Name struct {
	Name    string // DNS name without the trailing dot
	Cluster string
	// NodeOf returns the node whose server has the given address.
	NodeOf   func(netip.Addr) (cluster.NodeName, bool)
	SiteVIPs SiteVIPs
}

// TargetFromRecords returns the target that the given DNS records point to. A name that does not
// exist has an empty target. Records that Baton did not write result in an *UnmanagedRecordError.
func (n Name) TargetFromRecords(have Records) (endpoint.Target, error) {
	foreign := func(t endpoint.Target, format string, args ...any) (endpoint.Target, error) {
		return t, &UnmanagedRecordError{Name: n.Name, Reason: fmt.Sprintf(format, args...)}
	}
	epochName := EpochTXTName(n.Name)
	switch {
	case have.Alias != "":
		return foreign(endpoint.Target{}, "is an alias for %s", strings.TrimSuffix(have.Alias, "."))
	case have.UnmanagedReason != "":
		return foreign(endpoint.Target{}, "%s", have.UnmanagedReason)
	case len(have.Addresses) == 0 && len(have.TXTValues) == 0:
		return endpoint.Target{}, nil
	case len(have.Addresses) == 0:
		return foreign(endpoint.Target{}, "has no address, although %s shows that it was set", epochName)
	case len(have.Addresses) > 1:
		return foreign(endpoint.Target{}, "has several addresses: %v", have.Addresses)
	}

	t := endpoint.Target{Addresses: have.Addresses}
	stored, err := have.EpochTXT()
	node, isSiteVIP := n.SiteVIPs.nodeReachedAtVIP(have.Addresses[0], stored.Node)
	known := isSiteVIP
	if !isSiteVIP {
		node, known = n.NodeOf(have.Addresses[0])
	}
	if !known {
		return foreign(t, "points to %s, which is not the address of any node", have.Addresses[0])
	}
	t.Node = node
	switch {
	case err != nil:
		return foreign(t, "points to %s, but %s %v", have.Addresses[0], epochName, err)
	case stored.Cluster != n.Cluster:
		return foreign(t, "belongs to cluster %s, not %s, according to %s", stored.Cluster, n.Cluster, epochName)
	case stored.Node == node || isSiteVIP:
		t.Epoch = stored.Epoch
	}

	return t, nil
}

// UnmanagedRecordError reports that a DNS name has records that Baton did not write.
type UnmanagedRecordError struct{ Name, Reason string }

func (e *UnmanagedRecordError) Error() string { return e.Name + " " + e.Reason }

// Unwrap returns endpoint.ErrUnmanagedTarget.
func (e *UnmanagedRecordError) Unwrap() error { return endpoint.ErrUnmanagedTarget }

// TTLPolicy chooses the TTL of a DNS record. The TTL is usually the value of Normal. When this
// process first sets the record for a new epoch, the TTL is at most AfterFailover for the duration
// FailoverWindow.
type TTLPolicy struct {
	Normal, AfterFailover, FailoverWindow time.Duration

	mu         sync.Mutex
	epoch      cluster.Epoch
	epochStart cluster.Instant
}

// TTLFor returns the TTL, in seconds, that a record of the given epoch should have now.
func (l *TTLPolicy) TTLFor(epoch cluster.Epoch, now cluster.Instant) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch > l.epoch {
		l.epoch, l.epochStart = epoch, now
	}
	ttl := l.Normal
	if now.Sub(l.epochStart) < l.FailoverWindow {
		ttl = min(ttl, l.AfterFailover)
	}
	return uint32(ttl / time.Second)
}
