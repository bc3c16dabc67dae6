package cloud_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// zoneEntry is one record in a fakeZone.
type zoneEntry struct {
	id, name, kind, value string
	ttl                   int
	line                  string // client group or routing policy; empty for all clients
	disabled, proxied     bool
}

// fakeZone holds the records of a fake vendor's zone. The fake server's lock protects it.
type fakeZone struct {
	entries     []zoneEntry
	lastID      int
	writes      int
	beforeWrite func() // called once, before the next write

	delayListing bool            // new records are not listed until they are indexed
	unlisted     map[string]bool // by ID
}

var (
	errRecordNotFound = errors.New("gone")
	errRecordExists   = errors.New("there")
)

func (s *fakeZone) add(e zoneEntry) (string, error) {
	if slices.ContainsFunc(s.entries, func(x zoneEntry) bool {
		return x.name == e.name && x.kind == e.kind && x.value == e.value && x.line == e.line
	}) {
		return "", errRecordExists
	}
	s.lastID++
	e.id = fmt.Sprint(1000 + s.lastID)
	s.entries = append(s.entries, e)
	if s.delayListing {
		s.unlisted[e.id] = true
	}
	return e.id, nil
}

func (s *fakeZone) remove(id string) error {
	i := slices.IndexFunc(s.entries, func(x zoneEntry) bool { return x.id == id })
	if i < 0 {
		return errRecordNotFound
	}
	s.entries = slices.Delete(s.entries, i, i+1)
	return nil
}

func (s *fakeZone) update(e zoneEntry) error {
	i := slices.IndexFunc(s.entries, func(x zoneEntry) bool { return x.id == e.id })
	switch {
	case i < 0:
		return errRecordNotFound
	case s.entries[i] == e:
		return errRecordExists // AliDNS rejects an update that changes nothing
	}
	s.entries[i] = e
	return nil
}

// countWrite counts a write and runs beforeWrite, which simulates a concurrent writer.
func (s *fakeZone) countWrite() {
	s.writes++
	if s.beforeWrite != nil {
		before := s.beforeWrite
		s.beforeWrite = nil
		before()
	}
}

func (s *fakeZone) entriesNamed(name string) []zoneEntry {
	var all []zoneEntry
	for _, e := range s.entries {
		if e.name == name {
			all = append(all, e)
		}
	}
	return all
}

// String formats the zone for comparison, without record IDs.
func (s *fakeZone) String() string {
	var lines []string
	for _, e := range s.entries {
		line := fmt.Sprintf("%s %d %s %s", e.name, e.ttl, e.kind, e.value)
		if e.line != "" {
			line += " " + e.line
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
