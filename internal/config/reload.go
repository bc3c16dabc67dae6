package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Change is one key that differs between two configurations.
type Change struct {
	Key        string `json:"key"` // the key path, such as nodes[db2].prefer
	Old        string `json:"old"`
	New        string `json:"new"`
	Line       int    `json:"line,omitempty"` // line in the new file; 0 if the key is not set there
	Reloadable bool   `json:"reload"`         // the key can change without a restart
	// Reason explains why the change was not applied.
	Reason string `json:"why,omitempty"`
}

// String formats the change on one line, such as "timing.hang: 3s becomes 2s".
func (c Change) String() string {
	s := fmt.Sprintf("%s: %s becomes %s", c.Key, formatPossiblyEmptyValue(c.Old), formatPossiblyEmptyValue(c.New))
	if c.Reason != "" {
		s += ": " + c.Reason
	}
	return s
}

func formatPossiblyEmptyValue(s string) string {
	if s == "" || s == "[]" {
		return "nothing"
	}
	return s
}

// Diff returns the changes from old to new, in the order of the new file's keys. Keys that exist
// only in old come last.
func Diff(old, new *Config) []Change {
	before := make(map[string]configValue)
	for _, x := range old.flattenValues() {
		before[x.namedPath] = x
	}
	var changes []Change
	for _, x := range new.flattenValues() {
		was, had := before[x.namedPath]
		delete(before, x.namedPath)
		if had && formatValue(was.v) == formatValue(x.v) {
			continue
		}
		c := Change{Key: x.namedPath, New: x.redactedText(), Line: max(0, new.lineNumberOfKey(x.path)), Reloadable: had && old.isReloadable(x.key)}
		if had {
			c.Old = was.redactedText()
		} else if c.New == "" || c.New == "[]" {
			continue
		}
		changes = append(changes, c)
	}

	for _, x := range old.flattenValues() {
		if _, gone := before[x.namedPath]; gone && x.redactedText() != "" && x.redactedText() != "[]" {
			changes = append(changes, Change{Key: x.namedPath, Old: x.redactedText()})
		}
	}
	return changes
}

// Reload returns the configuration that an agent running with old uses after SIGHUP: old with every
// change from new that can be applied at run time. It also returns the applied changes, and the
// refused ones with their reasons. It modifies neither old nor new.
func Reload(old, new *Config) (next *Config, applied, refused []Change) {
	if old.IsService() != new.IsService() {
		return old, nil, markChangesRefused(Diff(old, new), "a cluster cannot change between a service and a database, so no change was applied")
	}
	if old.Profile != new.Profile || old.Node != new.Node {
		return old, nil, markChangesRefused(Diff(old, new), "the profile and the node name cannot be reloaded, so no change was applied: restart the agent")
	}
	next = old.clone()
	next.Shared, next.Previous = new.Shared, new.Previous
	wanted := make(map[string]configValue)
	for _, x := range new.flattenValues() {
		wanted[x.namedPath] = x
	}
	next.lines = next.remapLineNumbers(new, wanted)
	next.reloadServiceChecks(new)
	for _, x := range next.flattenValues() {
		w, ok := wanted[x.namedPath]
		_, isSet := new.lines[w.path]
		if ok && old.isReloadable(x.key) && (isSet || x.key.DefaultRule == "") {
			x.v.Set(w.v)
		}
	}

	// Recompute the derived defaults from the values that are now active.
	for _, x := range next.flattenValues() {
		w, ok := wanted[x.namedPath]
		if _, isSet := new.lines[w.path]; ok && !isSet && x.key.deriveDefault != nil && x.key.Reloadable {
			x.key.parseInto(x.v, x.key.deriveDefault(next, x.path))
		}
	}

	l := &loader{file: new.File, cfg: next.WithLostNodes(), table: sharedKeyTable()}
	if l.validate(); len(l.findings.Errors()) > 0 {
		return old, nil, markChangesRefused(Diff(old, new), "conflicts with settings that cannot be reloaded: "+
			l.findings.Errors()[0].String())
	}
	next.LostNodes = new.LostNodes
	applied = Diff(old, next)
	for i, c := range applied {
		applied[i].Line = max(0, new.lineNumberOfKey(wanted[c.Key].path))
	}
	refused = slices.DeleteFunc(Diff(next, new), func(c Change) bool { return c.Reloadable })
	return next, applied, markChangesRefused(refused, "this key cannot be reloaded: restart the agent")
}

// reloadServiceChecks replaces the whole list of checks, so that a reload can also add and remove
// checks.
func (c *Config) reloadServiceChecks(new *Config) {
	c.Service.Checks = slices.Clone(new.Service.Checks)
	maps.DeleteFunc(c.lines, func(path string, _ int) bool { return isKeyWithinBlock(path, serviceCheckList) })
	for path, line := range new.lines {
		if isKeyWithinBlock(path, serviceCheckList) {
			c.lines[path] = line
		}
	}
}

func markChangesRefused(changes []Change, why string) []Change {
	for i := range changes {
		changes[i].Reason = why
	}
	return changes
}

// remapLineNumbers returns, for each key of c, its line number in the reloaded file. List entries
// may be in a different order in that file.
func (c *Config) remapLineNumbers(new *Config, wanted map[string]configValue) map[string]int {
	lines := make(map[string]int)
	for path, line := range new.lines {
		if !strings.Contains(path, "[") {
			lines[path] = line
		}
	}

	for path, line := range c.lines {
		if strings.HasPrefix(path, "endpoints[") { // endpoints are not reloaded; their old keys determine their kinds
			lines[path] = line
		}
	}

	for _, x := range c.flattenValues() {
		// Do not record a line for a key with a hashedDefault if that would change the settings
		// hash although the value stays the same.
		if line, ok := new.lines[wanted[x.namedPath].path]; ok && !c.changesHashIfWritten(x) {
			lines[x.path] = line
		}
	}
	return lines
}

// clone returns a copy of c that shares none of the data that Reload modifies.
func (c *Config) clone() *Config {
	d := *c
	d.Nodes = slices.Clone(c.Nodes)
	for i, n := range d.Nodes {
		if n.Server != nil {
			own := *n.Server
			d.Nodes[i].Server = &own
		}
	}

	d.Addresses = slices.Clone(c.Addresses)
	d.Readers.Addresses = slices.Clone(c.Readers.Addresses)
	d.Endpoints = slices.Clone(c.Endpoints)
	d.Hooks = slices.Clone(c.Hooks)
	d.Notify.Targets = slices.Clone(c.Notify.Targets)
	d.Detection.TrackedInterfaces = slices.Clone(c.Detection.TrackedInterfaces)
	d.Health.Prometheus = slices.Clone(c.Health.Prometheus)
	return &d
}
