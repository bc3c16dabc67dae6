// Package resolver checks whether the DNS resolvers that clients use return the current target of a
// name.
//
// It changes nothing, and sends the same queries as a client. A resolver is reported as stale only
// after its cached record should have expired.
package resolver

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Checker compares the responses of DNS resolvers with the current target of a name.
type Checker struct {
	Name      string
	Resolvers []netip.AddrPort
	// MaxCacheAge is how long the resolvers may cache a response.
	MaxCacheAge time.Duration
	// NodeOf returns the node whose server has the given address.
	NodeOf func(netip.Addr) (cluster.NodeName, bool)

	mu           sync.Mutex
	epoch        cluster.Epoch
	targetSetAt  cluster.Instant                  // when the name was first seen to point to this epoch's primary
	updatedAfter map[netip.AddrPort]time.Duration // how long each resolver took to return the new target
}

// earlyQueryTimeout is the timeout of queries while the resolvers may still cache the old record.
// No error is reported in that period, so waiting longer for an unresponsive resolver would only
// delay the caller.
const earlyQueryTimeout = 200 * time.Millisecond

// Check queries all resolvers and returns an error if any of them does not return target. It
// reports no error while they may still cache the old record. It uses at most half of the time that
// remains in ctx.
func (w *Checker) Check(ctx context.Context, target endpoint.Target, now cluster.Instant) error {
	if len(w.Resolvers) == 0 || len(target.Addresses) == 0 {
		return nil
	}
	expired, allUpdated := w.propagationState(target.Epoch, now)
	if !expired && allUpdated {
		return nil // all resolvers already return the target
	}
	ctx, cancel := endpoint.WithShareOfDeadline(ctx, 2)
	defer cancel()
	if !expired {
		soon, cancel := context.WithTimeout(ctx, earlyQueryTimeout)
		defer cancel()
		ctx = soon
	}

	results := make([]string, len(w.Resolvers))
	var all sync.WaitGroup
	for i, r := range w.Resolvers {
		all.Go(func() { results[i] = w.describeResolverProblem(ctx, r, target.Addresses[0].Unmap()) })
	}
	all.Wait()
	var problems []string
	for i, problem := range results {
		if problem != "" {
			problems = append(problems, problem)
		} else {
			w.markUpdated(w.Resolvers[i], target.Epoch, now)
		}
	}

	if len(problems) == 0 || !expired {
		return nil
	}
	return fmt.Errorf("check DNS resolvers: %s", strings.Join(problems, "; "))
}

// propagationState reports whether the TTL of cached records from the previous epoch has certainly
// passed, and whether all resolvers are known to return the current target.
func (w *Checker) propagationState(epoch cluster.Epoch, now cluster.Instant) (cachesExpired, allUpdated bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if epoch != w.epoch {
		w.epoch, w.targetSetAt, w.updatedAfter = epoch, now, map[netip.AddrPort]time.Duration{}
	}
	return now.Sub(w.targetSetAt) > w.MaxCacheAge, len(w.updatedAfter) == len(w.Resolvers)
}

// markUpdated records that a resolver returns the current target.
func (w *Checker) markUpdated(r netip.AddrPort, epoch cluster.Epoch, now cluster.Instant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.updatedAfter[r]; !known && epoch == w.epoch {
		w.updatedAfter[r] = now.Sub(w.targetSetAt)
	}
}

// StatusText lists the resolvers that have returned the current target, and how long each of them
// took.
func (w *Checker) StatusText() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for _, r := range w.Resolvers {
		switch after, known := w.updatedAfter[r]; {
		case !known:
		case after == 0:
			all = append(all, fmt.Sprintf("%s returned the new address immediately", r))
		default:
			all = append(all, fmt.Sprintf("%s returned the new address after at most %s", r, after.Round(time.Millisecond)))
		}
	}
	return strings.Join(all, "; ")
}

// describeResolverProblem queries one resolver and describes what is wrong with its response. It
// returns "" if the response is correct.
func (w *Checker) describeResolverProblem(ctx context.Context, resolver netip.AddrPort, want netip.Addr) string {
	kind := dns.TypeA
	if !want.Is4() {
		kind = dns.TypeAAAA
	}
	answer, err := queryLikeClient(ctx, resolver, w.Name, kind)
	switch {
	case err != nil:
		return fmt.Sprintf("%s does not respond (%v)", resolver, err)
	case answer.Rcode != dns.RcodeSuccess:
		return fmt.Sprintf("%s responds with %s", resolver, dns.RcodeToString[answer.Rcode])
	}

	var got []string
	right := false
	for _, rr := range answer.Answer {
		a := addressOf(rr)
		if !a.IsValid() {
			continue
		}
		right = a == want && len(got) == 0
		if n, known := w.NodeOf(a); known {
			got = append(got, fmt.Sprintf("%s (%s)", a, n))
		} else {
			got = append(got, a.String())
		}
	}

	switch {
	case right:
		return ""
	case len(got) == 0:
		return fmt.Sprintf("%s returns no address for %s", resolver, w.Name)
	}

	return fmt.Sprintf("%s still returns %s, although its cache should have expired after %s", resolver,
		strings.Join(got, ", "), w.MaxCacheAge)
}

func addressOf(rr dns.RR) netip.Addr {
	var a netip.Addr
	switch rr := rr.(type) {
	case *dns.A:
		a, _ = netip.AddrFromSlice(rr.A)
	case *dns.AAAA:
		a, _ = netip.AddrFromSlice(rr.AAAA)
	}
	return a.Unmap()
}

// queryLikeClient sends a DNS query to a resolver in the same way as clients do. It uses UDP first,
// and then TCP if the response is missing or truncated.
func queryLikeClient(ctx context.Context, resolver netip.AddrPort, name string, recordType uint16) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(name), recordType)
	first, cancel := endpoint.WithShareOfDeadline(ctx, 2)
	defer cancel()
	answer, err := exchange(first, "udp", resolver, m)
	if err == nil && !answer.Truncated {
		return answer, nil
	}
	return exchange(ctx, "tcp", resolver, m)
}

func exchange(ctx context.Context, network string, resolver netip.AddrPort, m *dns.Msg) (*dns.Msg, error) {
	client := dns.Client{Net: network}
	if end, ok := ctx.Deadline(); ok {
		client.Timeout = time.Until(end) // The library's default timeout would ignore the deadline of ctx.
	}
	answer, _, err := client.ExchangeContext(ctx, m, resolver.String())
	return answer, err
}
