package sqlbase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// longEnough is from when on a time limit of semi-synchronous replication counts as
// none. Baton sets a year.
const longEnough = 24 * time.Hour

// WeakSemiSync says which of a source's semi-synchronous settings, by their names on
// either flavor, lets a commit be answered without acks acknowledgements; nothing if
// none does, or it is not enabled.
func WeakSemiSync(enabled bool, settings map[string]string, acks int) string {
	if !enabled {
		return ""
	}
	var weak []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		value := settings[name]
		ok := true
		switch {
		case !strings.Contains(name, "_sync_master_") && !strings.Contains(name, "_sync_source_"):
		case strings.HasSuffix(name, "_timeout"):
			ok = time.Duration(Number(value))*time.Millisecond >= longEnough
		case strings.HasSuffix(name, "_wait_point"):
			ok = value == "AFTER_SYNC"
		case strings.HasSuffix(name, "_wait_for_replica_count"), strings.HasSuffix(name, "_wait_for_slave_count"):
			ok = Number(value) >= uint64(max(acks, 0))
		case strings.HasSuffix(name, "_wait_no_slave"), strings.HasSuffix(name, "_wait_no_replica"):
			ok = IsOn(value)
		}
		if !ok {
			weak = append(weak, fmt.Sprintf("%s is %s", name, value))
		}
	}
	return strings.Join(weak, ", ")
}

// SemiSyncSet reads back what makes a source's commits wait, by those names: it is an error if any of
// it lets one be answered without acks acknowledgements. Other variables may be asked for with them.
func SemiSyncSet(ctx context.Context, l *Link, acks int, names ...string) (map[string]string, error) {
	columns := make([]string, 0, len(names))
	for _, n := range names {
		columns = append(columns, "@@global."+n+" AS "+n)
	}
	got, err := l.Query(ctx, "SELECT "+strings.Join(columns, ", "))
	if err != nil {
		return nil, err
	}
	for name, value := range got[0] {
		if strings.HasSuffix(name, "_enabled") && !IsOn(value) {
			return nil, Refusal("it was switched on, and commits do not wait")
		}
	}
	if weak := WeakSemiSync(true, got[0], acks); weak != "" {
		return nil, Refusal("it was set, and " + weak)
	}
	return got[0], nil
}
