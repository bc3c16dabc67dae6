package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/platform/redact"
)

// maxFile is how long a configuration file may be, in bytes.
const maxFile = 1 << 20

// Load reads one file, lays the settings over it that this node keeps of its cluster, and
// judges the whole. The Config is nil if any finding is an error; warnings may come with it.
func Load(path string) (*Config, Findings) {
	content, dir, bad := readFile(path)
	if bad != nil {
		return nil, bad
	}
	file := load(path, dir, content, Shared{})
	kept, err := file.cfg.kept()
	if err != nil {
		file.found = append(file.found, Finding{File: path, What: err.Error(), Severity: Warning,
			Mend: "look as root; an agent reads them anew from the store"})
	}
	if kept.Version == 0 {
		return file.result()
	}

	whole := load(path, dir, content, kept.Shared)
	whole.found = append(whole.found, whole.cfg.overruled(file.cfg)...).sorted()
	if kept.Before != nil {
		whole.cfg.Before = load(path, dir, content, *kept.Before).cfg
	}
	return whole.result()
}

// LoadWith is Load with other settings of the cluster than those that this node keeps.
func LoadWith(path string, s Shared) (*Config, Findings) {
	content, dir, bad := readFile(path)
	if bad != nil {
		return nil, bad
	}
	return load(path, dir, content, s).result()
}

func readFile(path string) (content []byte, dir string, bad Findings) {
	no := func(what, mend string) ([]byte, string, Findings) {
		return nil, "", Findings{{File: path, What: what, Mend: mend, Severity: Error}}
	}
	f, err := os.Open(path)
	if err != nil {
		return no(cause(err), "give the file with --config, or make one with `baton init`")
	}
	defer f.Close()
	if content, err = io.ReadAll(io.LimitReader(f, maxFile+1)); err != nil {
		return no("read it: "+cause(err), "give the path of a file that can be read")
	}
	if dir, err = filepath.Abs(filepath.Dir(path)); err != nil {
		return no("find its directory: "+err.Error(), "give an absolute path")
	}
	return content, dir, nil
}

// cause is an error without the path, which stands beside it already.
func cause(err error) string {
	if p := (*os.PathError)(nil); errors.As(err, &p) {
		return p.Err.Error()
	}
	return err.Error()
}

// Parse judges the content of a file. Paths in it count from the directory of
// file, which is not looked at.
func Parse(file string, content []byte) (*Config, Findings) {
	return load(file, filepath.Dir(file), content, Shared{}).result()
}

// load reads a file with the cluster's settings laid over it.
func load(file, dir string, content []byte, s Shared) *loader {
	l := &loader{file: file, cfg: &Config{File: file, Shared: s, dir: dir, lines: map[string]int{}}, table: newTable(),
		bad: map[string]bool{}, empty: map[string]bool{}}
	if root := l.document(content); root != nil {
		if over := l.shared(s); over != nil {
			root = l.table.layOver(root, over, "")
		}
		l.mapping(root, reflect.ValueOf(l.cfg).Elem(), "")
		l.defaults()
		l.ownServers()
		l.judge()
	}

	l.found.sorted()
	if l.cfg.Store.External() {
		l.cfg.Store.PeerPort, l.cfg.Store.Heartbeat, l.cfg.Store.Election = 0, 0, 0
	}
	return l
}

// result is the Config, if there is no error in it.
func (l *loader) result() (*Config, Findings) {
	if len(l.found.Errors()) > 0 {
		return nil, l.found
	}
	return l.cfg, l.found
}

// loader is one file on its way to a Config.
type loader struct {
	file  string
	cfg   *Config
	table table
	found Findings
	// bad are the paths that could not be read. They hold their default, so
	// that the rest can be judged, and nothing more is said about them.
	bad map[string]bool
	// empty are the keys without a value: they have their default.
	empty map[string]bool
	own   []ownServer
}

// report notes an error at a path.
func (l *loader) report(path, what, mend string) { l.note(Error, path, what, mend) }

// warn notes something at a path that a person may not have meant.
func (l *loader) warn(path, what, mend string) { l.note(Warning, path, what, mend) }

// failCheck notes a mistake that fails `config check` and does not keep an agent from starting.
func (l *loader) failCheck(path, what, mend string) {
	before := len(l.found)
	if l.warn(path, what, mend); len(l.found) > before {
		l.found[before].FailsCheck = true
	}
}

func (l *loader) note(s Severity, path, what, mend string) {
	for p := path; p != ""; p = parent(p) {
		if l.bad[p] {
			return
		}
	}
	file, line := l.cfg.place(l.cfg.where(path))
	l.found = append(l.found, Finding{File: file, Line: line, Key: path, What: redact.Credentials(what),
		Mend: redact.Credentials(mend), Severity: s})
}

// atLine notes an error at a line of which no value is known.
func (l *loader) atLine(line int, key, what, mend string) {
	file := l.file
	if line < 0 {
		file, line = l.cfg.place(line)
	}
	l.found = append(l.found, Finding{File: file, Line: line, Key: key, What: what, Mend: mend, Severity: Error})
}

// unreadable notes a value that is left at its default.
func (l *loader) unreadable(path, what, mend string) {
	l.report(path, what, mend)
	l.bad[path] = true
}

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)

// document returns the top-level mapping of the file.
func (l *loader) document(content []byte) *yaml.Node {
	whole := func(line int, what, mend string) *yaml.Node {
		l.atLine(line, "", what, mend)
		return nil
	}
	if len(content) > maxFile {
		return whole(0, fmt.Sprintf("the file is longer than %d bytes", maxFile), "give the path of a baton.yaml")
	}
	content = PlainText(content)
	if line := firstNotUTF8(content); line > 0 {
		return whole(line, "it is not written in UTF-8",
			"have your editor save the file as UTF-8, or write this line without letters of your language")
	}
	dec := yaml.NewDecoder(bytes.NewReader(content))
	var doc, more yaml.Node
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return whole(0, "the file is empty", "make one with `baton init`")
	case err != nil:
		line := 1 // of which the decoder says nothing
		if m := yamlLine.FindStringSubmatch(err.Error()); m != nil && m[1] != "" {
			line, _ = strconv.Atoi(m[1])
		}
		if at, what, mend := unseen(content, line); at > 0 {
			return whole(at, what, mend)
		}
		return whole(line, "this is no YAML: "+yamlLine.ReplaceAllString(err.Error(), ""),
			"mend this line or the one before it; indent with spaces")
	case dec.Decode(&more) == nil:
		return whole(more.Line, "a second document begins here", "write one file per cluster")
	}

	root := resolve(&doc)
	if root.Kind == yaml.DocumentNode && len(root.Content) > 0 {
		root = resolve(root.Content[0])
	}
	if root.Kind != yaml.MappingNode {
		if at, what, mend := unseen(content, root.Line); at > 0 {
			return whole(at, what, mend)
		}
		return whole(root.Line, "the file holds no keys", "make one with `baton init`")
	}

	return root
}

// resolve follows an alias to what it stands for.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode && n.Alias != nil {
		return n.Alias
	}
	return n
}

// mapping reads the keys of n into the struct v, which stands at path.
func (l *loader) mapping(n *yaml.Node, v reflect.Value, path string) {
	seen := make(map[string]int)
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		full := join(path, name.Value)
		if line, twice := seen[name.Value]; twice {
			l.atLine(name.Line, full, fmt.Sprintf("stands here for a second time, after line %d", line), "keep one of them")
			continue
		}
		seen[name.Value] = name.Line
		field, ok := fieldOf(v, name.Value)
		if !ok || name.Kind != yaml.ScalarNode {
			l.atLine(name.Line, full, "there is no such key", l.meant(path, name.Value, v.Type()))
			continue
		}
		l.cfg.lines[full] = name.Line
		if value = resolve(value); isNull(value) {
			l.empty[full] = true
			continue
		}
		l.value(value, field, full)
	}
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// value reads one value into v. A key without a value has its default.
func (l *loader) value(n *yaml.Node, v reflect.Value, path string) {
	switch {
	case v.Type() == reflect.TypeFor[*Server]():
		// Read last, over the common block.
		if n.Kind != yaml.MappingNode {
			l.unreadable(path, "holds no keys", "write it like server: {port: 3307}")
			return
		}
		l.own = append(l.own, ownServer{node: n, into: v, path: path})

	case isBlock(v.Type()):
		if n.Kind != yaml.MappingNode {
			l.unreadable(path, "holds no keys", "it is a block of keys: "+names(v.Type(), ", "))
			return
		}
		l.mapping(n, v, path)

	case v.Kind() == reflect.Slice && isBlock(v.Type().Elem()):
		l.blocks(n, v, path)
	case v.Kind() == reflect.Slice:
		l.words(n, v, path)
	default:
		l.scalar(n, v, path)
	}
}

// blocks reads a list of mappings.
func (l *loader) blocks(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.SequenceNode {
		l.unreadable(path, "is no list", "begin each entry with a dash: - {"+names(v.Type().Elem(), ": …, ")+": …}")
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, item := range n.Content {
		entry := at(path, i, "")
		l.cfg.lines[entry] = item.Line
		if item = resolve(item); item.Kind != yaml.MappingNode {
			l.unreadable(entry, "holds no keys", "write it like {"+names(v.Type().Elem(), ": …, ")+": …}")
			continue
		}
		l.mapping(item, v.Index(i), entry)
	}
}

// words reads a list of texts.
func (l *loader) words(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.SequenceNode {
		mend := "write it as a list"
		if n.Kind == yaml.ScalarNode {
			mend += ": [" + strings.Join(strings.Fields(n.Value), ", ") + "]"
		}
		l.unreadable(path, "is no list", mend)
		return
	}

	list := make([]string, 0, len(n.Content))
	for i, item := range n.Content {
		l.cfg.lines[at(path, i, "")] = item.Line
		if item = resolve(item); item.Kind != yaml.ScalarNode || isNull(item) {
			l.unreadable(at(path, i, ""), "is no word", "write plain words, separated by commas")
			continue
		}
		list = append(list, item.Value)
	}

	v.Set(reflect.ValueOf(list))
}

// scalar reads one plain value.
func (l *loader) scalar(n *yaml.Node, v reflect.Value, path string) {
	k, _ := l.table.row(path)
	if n.Kind != yaml.ScalarNode {
		l.unreadable(path, "is no single value", "write it like "+k.Name()+": "+k.sample())
		return
	}
	if what, mend := k.assign(v, n.Value); what != "" {
		l.unreadable(path, what, mend)
	}
}

// ownServer is a node's own server block, kept until the common one is known.
type ownServer struct {
	node *yaml.Node
	into reflect.Value
	path string
}

// ownServers lays the nodes' own server blocks over the common one.
func (l *loader) ownServers() {
	for _, o := range l.own {
		own := *l.cfg
		block := reflect.ValueOf(&own.Server).Elem()
		l.mapping(o.node, block, o.path)
		// What follows from other keys of the block follows from its own.
		each(block, "server", func(path string, v reflect.Value) {
			k := l.table[path]
			if k.from != nil && !l.said(path) && !l.said(o.path+strings.TrimPrefix(path, "server")) {
				k.assign(v, k.from(&own))
			}
		})
		l.absolute(block, "server")
		o.into.Set(reflect.ValueOf(&own.Server))
	}
}
