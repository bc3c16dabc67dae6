package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/redact"
)

// KeyValueRow is one key with its effective value, as printed by `baton config show`.
type KeyValueRow struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"` // origin of the value, such as "line 12", "profile fast", "lease / 4" or "default"
	Doc    string `json:"doc"`
}

// KeyValueRows returns every key with its value and the source of that value, in the order of the
// documentation. For secrets, it shows only the file names.
func (c *Config) KeyValueRows() []KeyValueRow {
	var rows []KeyValueRow
	for _, x := range c.flattenValues() {
		applies := !x.v.IsZero() || x.key.allowsZero()
		if applies && !c.isInheritedFromServerBlock(x) {
			rows = append(rows, c.rowOf(x))
		}
	}
	return rows
}

// isInheritedFromServerBlock reports whether a node takes a value from the common server block.
func (c *Config) isInheritedFromServerBlock(x configValue) bool {
	return !c.IsKeySet(x.path) && strings.HasPrefix(x.key.Path, "server.") && strings.HasPrefix(x.path, "nodes[")
}

func (c *Config) rowOf(x configValue) KeyValueRow {
	source := "default"
	switch line, isSet := c.lines[x.path]; {
	case isSet:
		source = c.describeLine(line)
	case c.isInheritedFromServerBlock(x):
		source = x.key.Path
	case x.key.DefaultRule != "":
		source = x.key.DefaultRule
	case x.key.FastDefault != x.key.BalancedDefault || x.key.BalancedDefault != x.key.WANDefault:
		source = "profile " + string(c.Profile)
	}
	return KeyValueRow{Key: x.namedPath, Value: x.redactedText(), Source: source, Doc: x.key.Doc}
}

// IsKeySet reports whether the file or the cluster settings set a key.
func (c *Config) IsKeySet(path string) bool {
	_, isSet := c.lines[path]
	return isSet
}

// configValue is one scalar or string list of a Config, with its path and key definition.
type configValue struct {
	path      string // the key path with an index, such as nodes[1].role
	namedPath string // the key path with a name, such as nodes[db2].role
	key       Key
	v         reflect.Value
}

// redactedText formats the value for output and logs, without any credentials that the value
// contains. It returns "" for an optional number that is not set.
func (x configValue) redactedText() string {
	if x.v.IsZero() && !x.key.allowsZero() {
		return ""
	}
	return redact.RemoveCredentials(formatValue(x.v))
}

// flattenValues returns all scalars and string lists of the configuration, in field order.
func (c *Config) flattenValues() []configValue {
	var all []configValue
	t := sharedKeyTable()
	walkValues(reflect.ValueOf(c).Elem(), "", func(path string, v reflect.Value) {
		if k, ok := t.lookup(path); ok && c.isKeyRelevant(path) {
			all = append(all, configValue{path: path, namedPath: c.replaceIndexesWithNames(path), key: k, v: v})
		}
	})
	return all
}

// isKeyRelevant reports whether a key is relevant in this configuration. Database keys are irrelevant
// in a service cluster, and service keys in a database cluster. An endpoint or a service health
// check uses only the keys of its own kind.
func (c *Config) isKeyRelevant(path string) bool {
	switch {
	case c.IsService() && isDatabaseOnly(path), !c.IsService() && isKeyWithinBlock(path, "service"):
		return false
	case isKeyWithinBlock(path, serviceCheckList):
		entry, key, _ := strings.Cut(path, "].")
		return c.isKeyRelevantToCheckKind(entry+"]", key)
	case !strings.HasPrefix(path, "endpoints["):
		return true
	}
	for i := range c.Endpoints {
		rest, inEndpoint := strings.CutPrefix(path, listEntryPath("endpoints", i, "")+".")
		block, _, inside := strings.Cut(rest, ".")
		if inEndpoint && inside {
			return block == c.EndpointKindOf(i)
		}
	}
	return true
}

// replaceIndexesWithNames replaces the list index in a path with the node name, check name or VIP, so that
// reordering a list does not count as a change.
func (c *Config) replaceIndexesWithNames(path string) string {
	if !strings.Contains(path, "[") {
		return path
	}
	for i, n := range c.Nodes {
		if rest, ok := strings.CutPrefix(path, listEntryPath("nodes", i, "")); ok {
			return "nodes[" + string(n.Name) + "]" + rest
		}
	}
	for i, check := range c.Service.Checks {
		if rest, ok := strings.CutPrefix(path, listEntryPath(serviceCheckList, i, "")); ok {
			return serviceCheckList + "[" + check.Name + "]" + rest
		}
	}
	for list, all := range map[string][]Address{"addresses": c.Addresses, "readers.addresses": c.Readers.Addresses} {
		for i, a := range all {
			if rest, ok := strings.CutPrefix(path, listEntryPath(list, i, "")); ok {
				return list + "[" + a.Address.String() + "]" + rest
			}
		}
	}
	return path
}

// YAML returns the effective configuration, including all defaults, in a form that Parse accepts.
// Inline credentials are redacted.
func (c *Config) YAML() ([]byte, error) {
	b, err := yaml.Marshal(yamlTree(slices.DeleteFunc(c.flattenValues(), c.changesHashIfWritten)))
	if err != nil {
		return nil, fmt.Errorf("encode the configuration of %s as YAML: %w", c.Cluster, err)
	}
	return b, nil
}

// String returns the effective configuration as YAML. It contains no secrets.
func (c *Config) String() string {
	b, err := c.YAML()
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// MarshalJSON encodes the effective configuration with the keys of the file and with durations as
// strings. It contains no secrets.
func (c *Config) MarshalJSON() ([]byte, error) {
	var plain map[string]any
	if err := yamlTree(c.flattenValues()).Decode(&plain); err != nil {
		return nil, fmt.Errorf("encode the configuration of %s as JSON: %w", c.Cluster, err)
	}
	return json.Marshal(plain)
}

// changesHashIfWritten reports whether writing the default value x explicitly in the file would
// change the settings hash. This happens if the key's default has changed since the first release;
// see Key.hashedDefault.
func (c *Config) changesHashIfWritten(x configValue) bool {
	return c.hashedText(x) != formatValue(x.v)
}

// yamlTree returns the values that are not empty as a YAML tree.
func yamlTree(values []configValue) *yaml.Node {
	root := &yaml.Node{Kind: yaml.MappingNode}
	blocks := map[string]*yaml.Node{"": root}
	for _, x := range values {
		if leaf := x.yamlNode(); leaf != nil {
			insertAtPath(blocks, x.path, leaf)
		}
	}
	return root
}

// insertAtPath inserts n into the YAML tree at path, and creates the missing parent mappings and
// lists.
func insertAtPath(blocks map[string]*yaml.Node, path string, n *yaml.Node) {
	above := ParentPath(path)
	block := blocks[above]
	if block == nil {
		block = &yaml.Node{Kind: yaml.MappingNode}
		if path[len(above)] == '[' {
			block.Kind = yaml.SequenceNode
		}
		blocks[above] = block
		insertAtPath(blocks, above, block)
	}
	if block.Kind == yaml.MappingNode {
		block.Content = append(block.Content, stringNode(strings.TrimPrefix(path[len(above):], ".")))
	}
	block.Content = append(block.Content, n)
}

// yamlNode returns the value as a YAML node, or nil if the value is empty.
func (x configValue) yamlNode() *yaml.Node {
	words, list := x.v.Interface().([]string)
	text := x.redactedText()
	switch {
	case list && len(words) == 0, !list && text == "":
		return nil
	case list:
		all := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, w := range words {
			all.Content = append(all.Content, stringNode(redact.RemoveCredentials(w)))
		}
		return all
	case x.key.Kind == PortList:
		all := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, port := range x.v.Interface().([]int) {
			all.Content = append(all.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.Itoa(port)})
		}
		return all
	case x.v.Kind() == reflect.String && x.key.Kind != BooleanOrStrict || x.key.Kind == IP:
		return stringNode(text)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
}

// stringNode returns a YAML node that is always parsed back as a string.
func stringNode(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	n.Tag = "!!str"
	return n
}

// IsWitness reports whether this node is a witness, which has no database server.
func (c *Config) IsWitness() bool { return c.LocalNode().Role == cluster.WitnessRole }
