package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Row is one key with its value in force, for `baton config show`.
type Row struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"` // "line 12", "line 3 of the settings of the cluster, version 7", "profile fast", "lease / 4", "default"
	Doc    string `json:"doc"`
}

// Rows returns every key with its value and where that comes from, in the
// order of the documentation. Secrets are in files, whose names are shown.
func (c *Config) Rows() []Row {
	var rows []Row
	for _, x := range c.values() {
		source := "default"
		line, said := c.lines[x.path]
		switch {
		case x.v.IsZero() && !x.key.allowsZero():
			continue // it does not apply
		case said:
			source = c.onLine(line)
		case strings.HasPrefix(pattern(x.path), "server.") && strings.HasPrefix(x.path, "nodes["):
			continue // as in the common block
		case x.key.Rule != "":
			source = x.key.Rule
		case x.key.Fast != x.key.Balanced || x.key.Balanced != x.key.WAN:
			source = "profile " + string(c.Profile)
		}
		rows = append(rows, Row{Key: x.named, Value: x.shown(), Source: source, Doc: x.key.Doc})
	}
	return rows
}

// value is one single value of a Config.
type value struct {
	path  string // nodes[1].role
	named string // nodes[db2].role
	key   Key
	v     reflect.Value
}

// shown is the value for output and logs: without credentials that were written into it.
func (x value) shown() string { return redact.Credentials(write(x.v)) }

// values are all single values, in the order of the file.
func (c *Config) values() []value {
	var all []value
	t := newTable()
	each(reflect.ValueOf(c).Elem(), "", func(path string, v reflect.Value) {
		if k, ok := t.row(path); ok && c.applies(path) {
			all = append(all, value{path: path, named: c.named(path), key: k, v: v})
		}
	})
	return all
}

// applies reports whether a key has a meaning here: of an endpoint, its own kind's do.
func (c *Config) applies(path string) bool {
	if !strings.HasPrefix(path, "endpoints[") {
		return true
	}
	for i := range c.Endpoints {
		rest, its := strings.CutPrefix(path, at("endpoints", i, "")+".")
		block, _, inside := strings.Cut(rest, ".")
		if its && inside {
			return block == c.KindOf(i)
		}
	}
	return true
}

// named writes a node's name in place of its place in the list, so that a
// reordered list is no change.
func (c *Config) named(path string) string {
	for i, n := range c.Nodes {
		if rest, ok := strings.CutPrefix(path, at("nodes", i, "")); ok {
			return "nodes[" + string(n.Name) + "]" + rest
		}
	}
	for list, all := range map[string][]Address{"addresses": c.Addresses, "readers.addresses": c.Readers.Addresses} {
		for i, a := range all {
			if rest, ok := strings.CutPrefix(path, at(list, i, "")); ok {
				return list + "[" + a.Address.String() + "]" + rest
			}
		}
	}
	return path
}

// YAML writes the configuration in force, every default included, in a form
// that Parse reads. Credentials that were written into a value are replaced.
func (c *Config) YAML() ([]byte, error) {
	b, err := yaml.Marshal(c.tree())
	if err != nil {
		return nil, fmt.Errorf("write the configuration of %s as YAML: %w", c.Cluster, err)
	}
	return b, nil
}

// String is the configuration in force as YAML. There are no secrets in it.
func (c *Config) String() string {
	b, err := c.YAML()
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// MarshalJSON writes the configuration in force with the keys of the file;
// durations as text. There are no secrets in it.
func (c *Config) MarshalJSON() ([]byte, error) {
	var plain map[string]any
	if err := c.tree().Decode(&plain); err != nil {
		return nil, fmt.Errorf("write the configuration of %s as JSON: %w", c.Cluster, err)
	}
	return json.Marshal(plain)
}

// tree is the configuration as YAML, without what is empty and what does not apply.
func (c *Config) tree() *yaml.Node {
	root := &yaml.Node{Kind: yaml.MappingNode}
	blocks := map[string]*yaml.Node{"": root}
	for _, x := range c.values() {
		if leaf := x.node(); leaf != nil {
			hang(blocks, x.path, leaf)
		}
	}
	return root
}

// hang puts a node where its path says, and makes the blocks and lists on the way there.
func hang(blocks map[string]*yaml.Node, path string, n *yaml.Node) {
	above := parent(path)
	block := blocks[above]
	if block == nil {
		block = &yaml.Node{Kind: yaml.MappingNode}
		if path[len(above)] == '[' {
			block.Kind = yaml.SequenceNode
		}
		blocks[above] = block
		hang(blocks, above, block)
	}
	if block.Kind == yaml.MappingNode {
		block.Content = append(block.Content, quoted(strings.TrimPrefix(path[len(above):], ".")))
	}
	block.Content = append(block.Content, n)
}

// node is the value as YAML; nil if it is empty.
func (x value) node() *yaml.Node {
	words, list := x.v.Interface().([]string)
	text := x.shown()
	switch {
	case list && len(words) == 0, !list && text == "", x.v.IsZero() && !x.key.allowsZero():
		return nil
	case list:
		all := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, w := range words {
			all.Content = append(all.Content, quoted(redact.Credentials(w)))
		}
		return all
	case x.v.Kind() == reflect.String || x.key.Kind == IP:
		return quoted(text)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
}

// quoted is a text that is read back as text.
func quoted(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	n.Tag = "!!str"
	return n
}

// Witness reports whether this node has no server.
func (c *Config) Witness() bool { return c.Self().Role == cluster.WitnessRole }
