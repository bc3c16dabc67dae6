package gtid

import (
	"fmt"
	"slices"
	"strings"
)

// BinlogStateAt returns the gtid_binlog_state that a MariaDB server had when position was the last
// transaction in its binary log. A copy of the server must be initialized with this state, because
// the copy does not include the binary log. stateBeforeCopy and stateAfterCopy are the server's
// gtid_binlog_state before and after the copy was made.
//
// For each server ID, the result takes the sequence number from stateAfterCopy. If that number is
// beyond the position, it takes the number from stateBeforeCopy instead. The position's own server
// ID is listed last in its domain, as MariaDB requires.
func BinlogStateAt(stateBeforeCopy, stateAfterCopy, position string) (string, error) {
	point, err := parsePosition(position)
	if err != nil {
		return "", fmt.Errorf("parse the GTID position: %w", err)
	}
	stateBefore, _, err := parseBinlogState(stateBeforeCopy)
	if err != nil {
		return "", fmt.Errorf("parse the GTID state from before the copy: %w", err)
	}
	stateAfter, order, err := parseBinlogState(stateAfterCopy)
	if err != nil {
		return "", fmt.Errorf("parse the GTID state from after the copy: %w", err)
	}
	for from, seq := range stateBefore {
		if stateAfter[from] < seq {
			return "", fmt.Errorf("the binary log was reset during the copy: it no longer contains %d-%d-%d",
				from.domain, from.server, seq)
		}
	}

	for domain, p := range point {
		if stateAfter[p.from] < p.seq {
			return "", fmt.Errorf("position %s: the binary log has not reached this position in domain %d", position, domain)
		}
	}

	slices.SortFunc(order, source.compare)
	var state, last []string
	for _, from := range order {
		p, written := point[from.domain]
		seq := stateAfter[from]
		switch {
		case written && from == p.from:
			last = append(last, fmt.Sprintf("%d-%d-%d", from.domain, from.server, p.seq))
			continue
		case !written || seq > p.seq:
			seq = stateBefore[from]
		}
		if seq > 0 {
			state = append(state, fmt.Sprintf("%d-%d-%d", from.domain, from.server, seq))
		}
	}

	return strings.Join(append(state, last...), ","), nil
}

// parseBinlogState parses a value of gtid_binlog_state. It returns the last sequence number for
// each pair of domain and server ID, and the list of those pairs in input order.
func parseBinlogState(text string) (map[source]uint64, []source, error) {
	b := setBuilder{text: text}
	seqs := map[source]uint64{}
	var order []source
	for at, element := range splitElements(text) {
		g, err := b.parseGTID(at, element)
		if err != nil {
			return nil, nil, err
		}
		if _, twice := seqs[g.from]; twice {
			return nil, nil, b.syntaxError(at, element, "each server of a domain once")
		}
		seqs[g.from] = g.seq
		order = append(order, g.from)
	}
	return seqs, order, nil
}
