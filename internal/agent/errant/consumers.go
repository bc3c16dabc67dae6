package errant

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const (
	// consumersFile maps each reader of the binary log outside the cluster to the day when it was last
	// connected. A report is often written after a crash, when no consumer is connected.
	consumersFile = "binlog-consumers.json"
	maxConsumers  = 20
)

// RecordConsumers saves that the named clients read this server's binary log. It keeps the most recent
// maxConsumers, and writes only if a name or the day is new.
func (a *auditor) RecordConsumers(names []string, now time.Time) error {
	if len(names) == 0 {
		return nil
	}
	saved, _ := a.loadConsumers() // an unreadable file is replaced
	lastSeen := map[string]string{}
	maps.Copy(lastSeen, saved)
	for _, name := range names {
		lastSeen[name] = now.UTC().Format(time.DateOnly)
	}
	for _, name := range sortNewestFirst(lastSeen)[min(len(lastSeen), maxConsumers):] {
		delete(lastSeen, name)
	}
	if maps.Equal(saved, lastSeen) {
		return nil
	}
	return atomicfile.WriteJSON(filepath.Join(a.StateDir, consumersFile), lastSeen)
}

func (a *auditor) loadConsumers() (lastSeen map[string]string, err error) {
	err = atomicfile.ReadJSON(filepath.Join(a.StateDir, consumersFile), &lastSeen)
	return lastSeen, err
}

func sortNewestFirst(lastSeen map[string]string) []string {
	return slices.SortedFunc(maps.Keys(lastSeen), func(a, b string) int {
		return cmp.Or(cmp.Compare(lastSeen[b], lastSeen[a]), cmp.Compare(a, b))
	})
}

// describeConsumers returns a report's notes on the consumers that may have its transactions.
func (a *auditor) describeConsumers() (notes []string) {
	lastSeen, err := a.loadConsumers()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return []string{"the consumers of this server's binary log are unknown: " + err.Error()}
	}
	remedy := "rebuild it, or take a new CDC snapshot, because its position is not in the primary's binary log"
	if a.Flavor == flavor.MySQL {
		remedy = "copy the reported rows to it from the primary, or rebuild it"
	}
	for _, name := range sortNewestFirst(lastSeen) {
		notes = append(notes, fmt.Sprintf("the outside consumer %q (last connected on %s) may have received these transactions. If it has, %s", name, lastSeen[name], remedy))
	}
	if len(notes) == maxConsumers {
		notes = append(notes, "there may be further outside consumers")
	}
	return notes
}
