package config

import (
	"fmt"
	"slices"
	"strings"
)

// Lookup returns the effective value of a key, or the values of all keys of a block. A list entry is
// selected by its name or its index. A key that is not set and has no default has an empty value.
func (c *Config) Lookup(path string) (rows []KeyValueRow, isSingleKey bool, err error) {
	var known []string
	for _, x := range c.flattenValues() {
		paths := []string{x.namedPath, x.path, c.nameHookOrEndpoint(x.path)}
		if slices.Contains(paths, path) {
			return []KeyValueRow{c.rowOf(x)}, true, nil
		}
		if slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p, path+".") || strings.HasPrefix(p, path+"[") }) {
			rows = append(rows, c.rowOf(x))
		}
		known = append(known, x.namedPath, ParentPath(x.namedPath))
	}
	if len(rows) > 0 {
		return rows, false, nil
	}
	if sharedKeyTable()[path].Kind == BlockList && c.isKeyRelevant(path) {
		return []KeyValueRow{}, false, nil
	}
	remedy := "`baton config show` lists the keys"
	if i := slices.IndexFunc(known, func(p string) bool { return strings.HasSuffix(p, "."+path) }); i >= 0 {
		remedy = "did you mean " + known[i] + "?"
	} else if near, ok := closestMatch(path, known); ok {
		remedy = "did you mean " + near + "?"
	}
	return nil, false, fmt.Errorf("this configuration has no key %q; %s", path, remedy)
}

// nameHookOrEndpoint replaces the index of a hook or an endpoint with its name, as `config set`
// accepts it. replaceIndexesWithNames must keep these indexes, because they are part of the settings hash.
func (c *Config) nameHookOrEndpoint(path string) string {
	for i, h := range c.Hooks {
		if rest, ok := strings.CutPrefix(path, listEntryPath("hooks", i, "")); ok {
			return "hooks[" + h.Name + "]" + rest
		}
	}
	for i, e := range c.Endpoints {
		if rest, ok := strings.CutPrefix(path, listEntryPath("endpoints", i, "")); ok {
			return "endpoints[" + e.Name + "]" + rest
		}
	}
	return path
}
