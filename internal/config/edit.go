package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Become judges new settings of the cluster on this host, as a start with them would, and says
// what they change here. next is what it would run with; nil if that is impossible.
func (c *Config) Become(s Shared) (next *Config, changes []Change, found Findings) {
	next, found = LoadWith(c.File, s)
	if next == nil {
		return nil, nil, found
	}
	// The file may have changed since the agent was started: that is no part of it.
	now, _ := LoadWith(c.File, c.Shared)
	if now == nil {
		now = c
	}
	_, changes, refused := Reload(now, next)
	return next, append(changes, refused...), found
}

// SharedText is the cluster's part of the configuration, for people to edit: what is in force,
// or, where the cluster keeps no settings yet, what this node's file says.
func (c *Config) SharedText() (string, error) {
	if strings.TrimSpace(c.Shared.Text) != "" {
		return c.Shared.Text, nil
	}
	l, root, err := c.inFile()
	if err != nil {
		return "", err
	}
	part := l.table.clusters(root, "")
	if part == nil {
		return "", errors.New("the file says nothing that belongs to the cluster")
	}
	return textOf(part)
}

// inFile is what this node's file itself says, without the cluster's settings.
func (c *Config) inFile() (*loader, *yaml.Node, error) {
	content, dir, bad := readFile(c.File)
	if bad != nil {
		return nil, nil, bad.Err()
	}
	l := load(c.File, dir, nil, Shared{})
	l.found = nil
	root := l.document(content)
	if root == nil {
		return nil, nil, l.found.Err()
	}
	return l, root, nil
}

func textOf(n *yaml.Node) (string, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(n), e.Close()); err != nil {
		return "", fmt.Errorf("write the cluster's settings as YAML: %w", err)
	}
	return b.String(), nil
}

// step is one part of a key's name: timing, or nodes[db2].
var step = regexp.MustCompile(`^([a-z0-9_]+)(?:\[([^\]]+)\])?(?:\.|$)`)

// SetShared changes one key in the text of the cluster's settings and leaves the rest as it was
// written, with its comments. Entries of lists are named: nodes[db2].prefer. Without a value
// the key is removed, and has its default.
func SetShared(text, key, value string) (string, error) {
	refuse := func(why string) error { return fmt.Errorf("%s: %s", key, why) }
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", fmt.Errorf("read the cluster's settings: %w", err)
	}
	root := &yaml.Node{Kind: yaml.MappingNode}
	if len(doc.Content) > 0 {
		root = doc.Content[0]
	}
	var to yaml.Node
	if err := yaml.Unmarshal([]byte(value), &to); err != nil {
		return "", refuse(fmt.Sprintf("%q is no value: quote what has special characters in it", value))
	}

	at := root
	for rest := key; ; {
		m := step.FindStringSubmatch(rest)
		if m == nil {
			return "", refuse("this is no name of a key: write it as `baton config show` does, such as timing.lease or nodes[db2].prefer")
		}
		rest = rest[len(m[0]):]
		if m[2] == "" && rest == "" {
			putKey(at, m[1], &to)
			break
		}
		next, _ := lookUp(at, m[1])
		if next == nil || isNull(next) {
			next = &yaml.Node{Kind: yaml.MappingNode}
			putKey(at, m[1], &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{next}})
		}
		if at = resolve(next); m[2] != "" {
			if at = entryNamed(at, m[2]); at == nil {
				return "", refuse(fmt.Sprintf("%s has no entry %s: add it with `baton config edit`", m[1], m[2]))
			}
			if rest == "" {
				return "", refuse("name a key of it, such as " + key + ".prefer")
			}
		}
		if at.Kind != yaml.MappingNode {
			return "", refuse(m[1] + " is a list: name the entry, such as nodes[db2].prefer")
		}
	}
	return textOf(root)
}

func entryNamed(list *yaml.Node, id string) *yaml.Node {
	for _, e := range list.Content {
		if e = resolve(e); entryID(e) == id {
			return e
		}
	}
	return nil
}

// putKey gives a key of a mapping another value; one that is empty removes it.
func putKey(mapping *yaml.Node, key string, doc *yaml.Node) {
	var value *yaml.Node
	if len(doc.Content) > 0 && !isNull(doc.Content[0]) {
		value = doc.Content[0]
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value != key {
			continue
		}
		if value == nil {
			mapping.Content = append(mapping.Content[:i], mapping.Content[i+2:]...)
			return
		}
		value.LineComment = cmp.Or(value.LineComment, mapping.Content[i+1].LineComment)
		mapping.Content[i+1] = value
		return
	}
	if value != nil {
		mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	}
}

// SetSharedNodes puts other nodes into the text of the cluster's settings. What it says of one
// that stays is kept as it is written.
func SetSharedNodes(text string, nodes []Node) (string, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", fmt.Errorf("read the cluster's settings: %w", err)
	}
	if len(doc.Content) == 0 {
		return "", errors.New("the cluster's settings are empty")
	}
	root := doc.Content[0]
	old, _ := lookUp(root, "nodes")
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, n := range nodes {
		var entry *yaml.Node
		if old != nil {
			entry = entryNamed(resolve(old), string(n.Name))
		}
		if entry == nil {
			entry = entryOfNode(n)
		}
		list.Content = append(list.Content, entry)
	}
	putKey(root, "nodes", &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{list}})
	return textOf(root)
}

// entryOfNode writes a node as people do, on one line and without defaults.
func entryOfNode(n Node) *yaml.Node {
	entry := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	say := func(key string, value *yaml.Node) {
		entry.Content = append(entry.Content, quoted(key), value)
	}
	say("name", quoted(string(n.Name)))
	if n.Role == cluster.WitnessRole {
		say("role", quoted(string(n.Role)))
	}
	say("address", quoted(n.Address.String()))
	if n.Site != "" {
		say("site", quoted(n.Site))
	}
	if n.Prefer != 0 {
		say("prefer", &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(n.Prefer)})
	}
	if n.Never {
		say("never", &yaml.Node{Kind: yaml.ScalarNode, Value: "true"})
	}
	return entry
}
