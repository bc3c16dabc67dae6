package check

import (
	"maps"
	"slices"
)

// Data is the content of the primary.
type Data struct {
	Committed map[int64]bool  // the IDs of all writes that the server has
	Balances  map[int64]int64 // by account; all begin at 0
	Items     map[int64]int64 // values by item
	Users     map[int64]int64 // stages by user
}

// AddAccountStatements adds the account statements whose effect the server has to Committed.
func (d Data) AddAccountStatements(writes []Write) {
	stages := map[int64]int64{}
	for _, w := range writes {
		if w.Kind == User && w.To == UserDropped {
			stages[w.Row] = UserDropped // unless the user exists
		}
	}
	maps.Copy(stages, d.Users)
	for _, w := range writes {
		if w.Kind == User && w.To <= stages[w.Row] {
			d.Committed[w.ID] = true
		}
	}
}

// FindLost returns the acknowledged writes that the data lacks.
func FindLost(writes []Write, d Data) (lost []Write) {
	for _, w := range writes {
		if w.Outcome == Acknowledged && !d.Committed[w.ID] {
			lost = append(lost, w)
		}
	}
	return lost
}

// Losses reports lost writes, except those whose wait for a replica was interrupted. That is a
// documented exception to the guarantee, and HistoryVerdict requires Baton to report it.
func Losses(lost []Write, faults []Fault) []Violation {
	return summarize(NoLostWrite, "acknowledged writes that the primary lacks", slices.DeleteFunc(slices.Clone(lost), func(w Write) bool {
		return slices.ContainsFunc(faults, func(f Fault) bool { return f.ReleasesCommits && f.Node == w.Node && f.overlaps(w.Interval) })
	}))
}

// Writers reports acknowledged writes that could not read an earlier acknowledged write. Their server
// was a second writer, or was promoted too early. If the earlier write is lost, Losses reports it.
func Writers(writes []Write, d Data) []Violation {
	var stale []Write
	for _, w := range writes {
		if w.Outcome == Acknowledged && d.Committed[w.Missed] {
			stale = append(stale, w)
		}
	}
	return summarize(OneWriter, "writes that a server acknowledged while it lacked an earlier write", stale)
}

// Rows reports data that is not the result of exactly the committed writes. The writes of each
// client must be in order.
func Rows(writes []Write, d Data) (found []Violation) {
	balances, items, unsent := map[int64]int64{}, map[int64]int64{}, maps.Clone(d.Committed)
	for account := range d.Balances {
		balances[account] = 0
	}
	for _, w := range writes {
		delete(unsent, w.ID)
		switch _, exists := items[w.Row]; {
		case !d.Committed[w.ID]:
		case w.Kind == Transfer:
			balances[w.Row] -= w.Amount
			balances[w.To] += w.Amount
		case w.Kind == Insert, w.Kind == Update && exists:
			items[w.Row] += w.Amount
		case w.Kind == Delete:
			delete(items, w.Row)
		}
	}
	report := func(what string, ids []int64) {
		if len(ids) > 0 {
			found = append(found, Violationf(CorrectRows, "%s: %d, first ID %d", what, len(ids), slices.Min(ids))...)
		}
	}
	report("writes that no client has committed", slices.Collect(maps.Keys(unsent)))
	report("accounts that differ from the committed transfers", differingKeys(balances, d.Balances))
	report("items that differ from the committed writes", differingKeys(items, d.Items))
	return found
}

// Checksums describes the columns and rows of each table of a server.
type Checksums map[string]string

// Tables reports the nodes whose tables differ from the primary's.
func Tables(byNode map[string]Checksums, primary string) (found []Violation) {
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		if tables := differingKeys(byNode[primary], byNode[node]); len(tables) > 0 {
			slices.Sort(tables)
			found = append(found, Violationf(EqualTables, "%s differs from the primary %s in the tables %v", node, primary, tables)...)
		}
	}
	return found
}

func differingKeys[K, V comparable](a, b map[K]V) (keys []K) {
	for k, v := range a {
		if other, exists := b[k]; !exists || other != v {
			keys = append(keys, k)
		}
	}
	for k := range b {
		if _, exists := a[k]; !exists {
			keys = append(keys, k)
		}
	}
	return keys
}
