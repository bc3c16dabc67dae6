package sqlbase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// minSemiSyncTimeout is the shortest semi-sync timeout that Baton treats as unlimited. Baton itself
// sets one year.
const minSemiSyncTimeout = 24 * time.Hour

// DescribeUnsafeSemiSyncSettings describes the source-side semi-sync settings that allow a commit
// to return before acks replicas have acknowledged it. It accepts the variable names of MySQL and
// MariaDB. It returns "" if all settings are safe or semi-sync is disabled.
func DescribeUnsafeSemiSyncSettings(enabled bool, settings map[string]string, acks int) string {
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
			ok = time.Duration(ParseNumber(value))*time.Millisecond >= minSemiSyncTimeout
		case strings.HasSuffix(name, "_wait_point"):
			ok = value == "AFTER_SYNC"
		case strings.HasSuffix(name, "_wait_for_replica_count"), strings.HasSuffix(name, "_wait_for_slave_count"):
			ok = ParseNumber(value) >= uint64(max(acks, 0))
		case strings.HasSuffix(name, "_wait_no_slave"), strings.HasSuffix(name, "_wait_no_replica"):
			ok = IsOn(value)
		}
		if !ok {
			weak = append(weak, fmt.Sprintf("%s is %s", name, value))
		}
	}
	return strings.Join(weak, ", ")
}

// VerifySemiSync reads the named semi-sync variables and returns their values. It returns an error
// if a value allows a commit to return before acks replicas have acknowledged it. names can also
// include variables that are unrelated to semi-sync.
func VerifySemiSync(ctx context.Context, l *Connection, acks int, names ...string) (map[string]string, error) {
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
			return nil, RefusalError("semi-sync was enabled, but the server still reports it as off, so commits do not wait")
		}
	}
	if weak := DescribeUnsafeSemiSyncSettings(true, got[0], acks); weak != "" {
		return nil, RefusalError("semi-sync was configured, but " + weak)
	}
	return got[0], nil
}
