package mariadb

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// domainGTID is the GTID of the newest transaction in one replication domain.
type domainGTID struct{ domain, server, seq uint64 }

func (p domainGTID) String() string { return fmt.Sprintf("%d-%d-%d", p.domain, p.server, p.seq) }

// newestGTIDByDomain parses GTID positions or sets and returns the newest transaction of each domain,
// like gtid_slave_pos. With gtid_strict_mode, sequence numbers increase within a domain regardless
// of which server writes.
func newestGTIDByDomain(texts ...string) map[uint64]domainGTID {
	byDomain := map[uint64]domainGTID{}
	for _, text := range texts {
		for element := range strings.SplitSeq(text, ",") {
			fields := strings.Split(strings.TrimSpace(element), "-")
			if len(fields) != 3 {
				continue
			}
			// Baton writes the result of a GTID subtraction as a range, such as 0-1-101..105. Use
			// the end of the range.
			if i := strings.LastIndex(fields[2], ".."); i >= 0 {
				fields[2] = fields[2][i+2:]
			}
			p := domainGTID{sqlbase.ParseNumber(fields[0]), sqlbase.ParseNumber(fields[1]), sqlbase.ParseNumber(fields[2])}
			if p.seq > byDomain[p.domain].seq {
				byDomain[p.domain] = p
			}
		}
	}
	return byDomain
}

// removeFromPosition removes the GTIDs that are in set from a GTID position. This is needed if a
// server had its own transactions when it started to replicate, because gtid_slave_pos then lists
// them.
func removeFromPosition(position string, set gtid.Set) string {
	byDomain := newestGTIDByDomain(position)
	maps.DeleteFunc(byDomain, func(_ uint64, p domainGTID) bool {
		one, err := gtid.Parse(fmt.Sprintf("%s..%d", p, p.seq)) // a one-element range means only this transaction, not all earlier ones
		return err == nil && set.Contains(one)
	})
	return formatPosition(byDomain)
}

// formatPosition formats a position in the server's notation, sorted by domain.
func formatPosition(byDomain map[uint64]domainGTID) string {
	var texts []string
	for _, domain := range slices.Sorted(maps.Keys(byDomain)) {
		texts = append(texts, byDomain[domain].String())
	}
	return strings.Join(texts, ",")
}

// positionToWaitFor returns the value that gtid_slave_pos must reach for all transactions in set to
// be applied by replication.
func positionToWaitFor(set gtid.Set) string { return formatPosition(newestGTIDByDomain(set.String())) }

// eventGTIDPattern extracts the GTID from the description of a Gtid event.
var eventGTIDPattern = regexp.MustCompile(`GTID (\d+-\d+-\d+)`)

// binlogStartCache stores the first transaction of each domain in the oldest binary log. All later
// transactions are covered by gtid_binlog_state, which only RESET MASTER can reduce.
type binlogStartCache struct {
	firstGTIDs  string // the first GTID of each domain, if known
	loaded      bool
	domains     map[uint64]domainGTID // the newest GTIDs in gtid_binlog_state at the last refresh
	binlogState gtid.Set
}

// refresh reads the start of the oldest binary log again if the given gtid_binlog_state has a new
// domain, does not contain the previous state, or has advanced in a domain whose first GTID is unknown.
func (o *binlogStartCache) refresh(ctx context.Context, server *sqlbase.Server, l *sqlbase.Connection, state string) error {
	if advanced, err := o.advance(ctx, server, state); advanced || err != nil {
		return err
	}
	// On a busy server, another connection may have cached a newer gtid_binlog_state after the
	// caller read its value. Read the variable again, because only the current value shows whether
	// the binary log was reset.
	state, err := l.QueryValue(ctx, "SELECT @@global.gtid_binlog_state")
	if err != nil {
		return fmt.Errorf("read gtid_binlog_state: %w", err)
	}
	if advanced, err := o.advance(ctx, server, state); advanced || err != nil {
		return err
	}
	logged, err := gtid.Parse(state)
	if err != nil {
		return fmt.Errorf("read gtid_binlog_state: %w", err)
	}

	// If the events cannot be read, the start of the binary log is unknown. A GTID position then
	// stands for more transactions, which is less precise but safe. If the server did not respond,
	// the next change of gtid_binlog_state causes a retry.
	events, responded := readOldestBinlogEvents(ctx, server)
	if ctx.Err() != nil {
		return fmt.Errorf("read the oldest binary log: %w", ctx.Err())
	}
	o.firstGTIDs, o.loaded, o.domains, o.binlogState = formatPosition(firstGTIDByDomain(events)), responded, newestGTIDByDomain(state), logged
	return nil
}

// advance is like storeStateIfContinuous, but also looks for the first GTID of a domain that had
// none, as in the empty binary log after a rewind or a reclone. If the start of the oldest log does
// not show that GTID, the transaction that was just logged is the first known one.
func (o *binlogStartCache) advance(ctx context.Context, server *sqlbase.Server, state string) (bool, error) {
	before := o.domains
	if advanced, err := o.storeStateIfContinuous(state); !advanced {
		return false, err
	}
	first := newestGTIDByDomain(o.firstGTIDs)
	readLog := sync.OnceValue(func() map[uint64]domainGTID {
		events, _ := readOldestBinlogEvents(ctx, server)
		return firstGTIDByDomain(events)
	})
	for domain, newest := range o.domains {
		if _, known := first[domain]; !known && newest != before[domain] {
			first[domain] = cmp.Or(readLog()[domain], newest)
			o.firstGTIDs = formatPosition(first)
		}
	}
	return true, nil
}

// firstGTIDByDomain returns the first transaction of each domain in a result of SHOW BINLOG EVENTS.
func firstGTIDByDomain(events []map[string]string) map[uint64]domainGTID {
	first := map[uint64]domainGTID{}
	for _, e := range events {
		m := eventGTIDPattern.FindStringSubmatch(e["Info"])
		if e["Event_type"] != "Gtid" || m == nil {
			continue
		}
		for domain, p := range newestGTIDByDomain(m[1]) {
			if _, known := first[domain]; !known {
				first[domain] = p
			}
		}
	}
	return first
}

// storeStateIfContinuous stores the given gtid_binlog_state if it has the same domains as the
// previous state and contains all its transactions. It reports whether it stored the state.
func (o *binlogStartCache) storeStateIfContinuous(state string) (bool, error) {
	domains := newestGTIDByDomain(state)
	continues := o.loaded && len(domains) == len(o.domains)
	for domain, p := range domains {
		before, known := o.domains[domain]
		continues = continues && known && p.seq >= before.seq
	}
	// Also compare the whole states to detect RESET MASTER. After it, a replica's sequence numbers
	// continue, but gtid_binlog_state no longer lists the servers that wrote earlier.
	logged, err := gtid.Parse(state)
	if err != nil {
		return false, fmt.Errorf("read gtid_binlog_state: %w", err)
	}
	if !continues || !logged.Contains(o.binlogState) {
		return false, nil
	}
	o.domains, o.binlogState = domains, logged
	return true, nil
}

// readOldestBinlogEvents reads the start of the oldest binary log. It also reports whether the
// server responded, even with an error (no binary log, missing privilege).
//
// SHOW BINLOG EVENTS needs the binary log lock. A commit holds that lock while the previous commit
// waits for a semi-sync acknowledgement. The query therefore uses a separate connection and a short
// timeout. If the query blocked Observe, the agent could never release the waiting commits.
func readOldestBinlogEvents(ctx context.Context, server *sqlbase.Server) (events []map[string]string, responded bool) {
	const maxEvents = 200 // the first GTID of a domain stays unknown if it comes after this many events
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	l, err := server.DialWithAgentAccount(ctx)
	if err != nil {
		return nil, false
	}
	defer l.Close()
	events, err = l.Query(ctx, fmt.Sprintf("SHOW BINLOG EVENTS LIMIT %d", maxEvents))
	return events, err == nil || sqlbase.ErrorCode(err) != 0
}
