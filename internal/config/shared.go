package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Shared is one version of the settings that the cluster keeps for all of its nodes. Each node
// lays them over its own file.
type Shared struct {
	Schema  int `json:"schema"`
	Version int `json:"version"` // 0: there are none, or they are only proposed
	// Text is YAML with the keys that belong to the cluster; empty: the files say them, as
	// they do before there is a first version.
	Text string `json:"text,omitempty"`
	By   string `json:"by,omitempty"`
	Why  string `json:"why,omitempty"`
	At   string `json:"at,omitempty"` // RFC 3339
	// Changes are what was changed, a key each.
	Changes []string `json:"changes,omitempty"`
	// HandOver has the primary hand its role over if its agent cannot be replaced in place.
	HandOver bool `json:"hand_over,omitempty"`
	// Without are the nodes that were away and not asked.
	Without []cluster.NodeName `json:"without,omitempty"`
}

// sharedSchema is that of a document which this build writes, and the newest that it reads.
const sharedSchema = 1

// String names the version for people: what a finding has in place of a file.
func (s Shared) String() string {
	if s.Version == 0 {
		return "new settings"
	}
	return fmt.Sprintf("settings of the cluster, version %d", s.Version)
}

// Encode writes it for the store.
func (s Shared) Encode() ([]byte, error) {
	s.Schema = sharedSchema
	return json.Marshal(s)
}

// DecodeShared reads what Encode wrote. One of a later version of Baton is refused.
func DecodeShared(b []byte) (s Shared, err error) {
	if err = json.Unmarshal(b, &s); err != nil {
		return Shared{}, fmt.Errorf("read the cluster's settings: %w", err)
	}
	if s.Schema < 1 || s.Schema > sharedSchema || s.Version < 1 {
		return Shared{}, fmt.Errorf("the cluster's settings have the form %d of a newer Baton: this one reads up to %d",
			s.Schema, sharedSchema)
	}
	return s, nil
}

// Kept is what a node keeps of them, so that it starts without the store.
type Kept struct {
	Shared
	// Before is the version that this node ran with until then: others may still do.
	Before *Shared `json:"before,omitempty"`
}

// KeptFile is where a node keeps them.
func (c *Config) KeptFile() string { return filepath.Join(c.StateDir(), "settings.json") }

// kept reads what this node keeps; nothing if the cluster never had any.
func (c *Config) kept() (Kept, error) {
	b, err := os.ReadFile(c.KeptFile())
	if errors.Is(err, fs.ErrNotExist) {
		return Kept{}, nil
	}
	if err != nil {
		return Kept{}, fmt.Errorf("read the cluster's settings: %w", err)
	}
	var k Kept
	if err := json.Unmarshal(b, &k); err != nil {
		return Kept{}, fmt.Errorf("read the cluster's settings in %s: %w", c.KeptFile(), err)
	}
	return k, nil
}

// Akin are the rules of the versions before and after this one, as far as nodes that run with
// them may decide together with this one.
func (c *Config) Akin(others ...*Config) []string {
	var all []string
	for _, o := range others {
		if o != nil && c.onlyTimingDiffers(o) && !slices.Contains(all, o.Rules()) {
			all = append(all, o.Rules())
		}
	}
	return all
}

// onlyTimingDiffers reports whether two configurations agree on who is in the cluster and on
// what an acknowledgement is worth. Nodes whose timing differs are safe together: each renewal
// of the lease says how long it lasts (docs/dev/safety.md, 5).
func (c *Config) onlyTimingDiffers(o *Config) bool {
	rules := func(c *Config) string {
		return c.hashOf(slices.DeleteFunc(c.values(), func(x value) bool {
			return !slices.Contains([]string{"cluster", "nodes", "durability"}, x.key.block())
		}))
	}
	return rules(c) == rules(o)
}

// overruled warns of what the file says and the cluster's settings say otherwise.
func (c *Config) overruled(file *Config) Findings {
	inForce := map[string]string{}
	entries := map[string]bool{}
	for _, x := range c.values() {
		inForce[x.named] = write(x.v)
		entries[entryOf(x.named)] = true
	}
	var found Findings
	seen := map[string]bool{}
	for _, x := range file.values() {
		line, said := file.lines[x.path]
		now, there := inForce[x.named]
		if !said || there && now == write(x.v) || x.key.ofHost() && there {
			continue
		}
		f := Finding{File: file.File, Line: line, Key: x.named, Severity: Warning,
			What: fmt.Sprintf("%s does not count: it is %s by the %s", orNothing(x.shown()), orNothing(redact.Credentials(now)), c.Shared),
			Mend: "remove it here, or change it everywhere with `baton config edit`"}
		if entry := entryOf(x.named); !entries[entry] {
			if seen[entry] {
				continue
			}
			seen[entry] = true
			f.Key, f.What = entry, fmt.Sprintf("does not count: the %s do not have it", c.Shared)
		}
		found = append(found, f)
	}
	return found
}

// entryOf is the entry of a list that a value stands in: nodes[db2] of nodes[db2].prefer.
func entryOf(named string) string {
	return named[:strings.LastIndexByte(named, ']')+1]
}
