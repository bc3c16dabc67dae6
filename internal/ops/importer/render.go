package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

const configHeader = `# Made by "baton import" from %s.
# docs/migration.md says how to go on.
`

// renderConfig returns the configuration as YAML.
func (d *draft) renderConfig(files []string) []byte {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = filepath.Base(f)
	}
	var b strings.Builder
	fmt.Fprintf(&b, configHeader, strings.Join(names, ", "))

	d.setCommonKeys()
	blocks := map[string]string{"nodes": d.nodesText(), "addresses": d.addressesText(), "hooks": d.hooksText()}
	for list, entries := range d.lists {
		blocks[list] = "\n" + strings.Join(yamlListLines(entries), "")
	}

	var open []string
	for _, k := range config.Keys() {
		value, isSet := d.keys[k.Path]
		block := blocks[k.Path]
		if !isSet && block == "" {
			continue
		}
		parts := strings.Split(k.Path, ".")
		last := len(parts) - 1
		if last == 0 && block != "" || len(open) > 0 && (last == 0 || parts[0] != open[0]) || last > 0 && len(open) == 0 {
			b.WriteString("\n")
		}
		for i := range last {
			if i >= len(open) || !slices.Equal(open[:i+1], parts[:i+1]) {
				fmt.Fprintf(&b, "%s%s:\n", strings.Repeat("  ", i), parts[i])
			}
		}
		open = parts[:last]
		indent := strings.Repeat("  ", last)
		if block != "" {
			b.WriteString(strings.ReplaceAll(strings.TrimSuffix(indent+parts[last]+":"+block, "\n"), "\n", "\n"+indent) + "\n")
			continue
		}
		line := fmt.Sprintf("%s%s: %s", indent, parts[last], value)
		if from := d.sourceSettings(k.Path); from != "" {
			line += " # " + from
		}
		b.WriteString(line + "\n")
	}
	return []byte(b.String())
}

func yamlListLines(entries []string) []string {
	lines := make([]string, len(entries))
	for i, e := range entries {
		lines[i] = "  - " + e + "\n"
	}
	return lines
}

// sourceSettings returns the names of the imported settings from which a key got its value.
func (d *draft) sourceSettings(key string) string {
	var names []string
	for _, s := range d.settings {
		if found, _, _ := strings.Cut(s.Key, ":"); s.Outcome == Imported && found == key && !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, ", ")
}

// setCommonKeys sets the keys that every configuration needs.
func (d *draft) setCommonKeys() {
	set := func(key, value string) {
		if _, isSet := d.keys[key]; !isSet {
			d.keys[key] = value
		}
	}
	name := placeholder
	if len(d.nodes) > 0 {
		name = generate.Quote(d.nodes[0].name)
	}
	set("node", name)
	set("cluster", generate.Quote(cmp.Or(d.clusterName(), placeholder)))
	set("mode", string(cmp.Or(d.known.Mode, "observe")))
	if p := d.known.Profile; p != "" && p != config.Balanced {
		set("profile", string(p))
	}

	if d.known.Flavor != "" {
		d.keys["server.flavor"] = generate.Quote(d.known.Flavor)
	}
	set("server.flavor", flavor.MariaDB)
	if d.known.Socket != "" {
		set("server.socket", generate.Quote(d.known.Socket))
	}
	set("server.user", "baton")
	set("server.password_file", "agent.password")
	set("server.replication.user", "baton_repl")
	set("server.replication.password_file", "repl.password")
	set("server.probe.user", "baton_probe")
	set("server.probe.password_file", "probe.password")
	if unit := cmp.Or(d.known.Unit, d.unitOf(d.keys["server.flavor"])); unit != "" {
		set("server.start", "[systemctl, start, "+generate.Quote(unit)+"]")
		set("server.stop", "[systemctl, stop, "+generate.Quote(unit)+"]")
	}

	var sites []string
	for _, n := range d.nodes {
		if n.site != "" && !slices.Contains(sites, generate.Quote(n.site)) {
			sites = append(sites, generate.Quote(n.site))
		}
	}
	if len(sites) > 0 {
		set("sites", "["+strings.Join(sites, ", ")+"]")
	}
}

func ipOrPlaceholder(a netip.Addr) string {
	if !a.IsValid() {
		return placeholder
	}
	return generate.Quote(a.String())
}

func (d *draft) nodesText() string {
	var b strings.Builder
	b.WriteString("\n")
	if d.generatedNames {
		b.WriteString("  # Some node names were generated. To choose others, pass --data NAME=ADDRESS\n")
	}
	for _, n := range d.nodes {
		fmt.Fprintf(&b, "  - {name: %s, address: %s", generate.Quote(n.name), ipOrPlaceholder(n.ip))
		if n.role == cluster.WitnessRole {
			b.WriteString(", role: witness")
		}
		if n.site != "" {
			fmt.Fprintf(&b, ", site: %s", generate.Quote(n.site))
		}
		if n.prefer != 0 {
			fmt.Fprintf(&b, ", prefer: %d", n.prefer)
		}
		if n.never {
			b.WriteString(", never: true")
		}
		if n.port != 0 && n.port != 3306 {
			fmt.Fprintf(&b, ", server: {port: %d}", n.port)
		}
		b.WriteString("}\n")
	}
	for i := len(d.nodes); i < 3; i++ {
		fmt.Fprintf(&b, "  - {name: %s, address: %s}\n", placeholder, placeholder)
	}
	return b.String()
}

func (d *draft) addressesText() string {
	if len(d.addresses) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n")
	for _, a := range d.addresses {
		fmt.Fprintf(&b, "  - {address: %s, interface: %s", ipOrPlaceholder(a.ip), generate.Quote(cmp.Or(a.device, placeholder)))
		if a.mac != "" {
			fmt.Fprintf(&b, ", mac: %s", generate.Quote(a.mac))
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// hooksText renders the imported scripts as hooks. A disabled hook is rendered as a comment with
// the reason.
func (d *draft) hooksText() string {
	if len(d.hooks) == 0 {
		return ""
	}
	var b strings.Builder
	on := slices.ContainsFunc(d.hooks, func(h hook) bool { return h.disabledReason == "" })
	if !on {
		b.WriteString(" []")
	}
	b.WriteString("\n")
	if on && len(d.addresses) > 0 {
		b.WriteString("  # These hooks must not move an address that is listed in addresses:.\n")
	}

	for _, h := range d.hooks {
		mark := "  "
		fmt.Fprintf(&b, "  # %s\n", h.sourceSetting)
		if h.disabledReason != "" {
			mark = "  # "
			fmt.Fprintf(&b, "  # Off: %s.\n", h.disabledReason)
		}
		words := make([]string, len(h.args))
		for i, w := range h.args {
			words[i] = generate.Quote(w)
		}
		fmt.Fprintf(&b, "%s- name: %s\n", mark, h.name)
		fmt.Fprintf(&b, "%s  command: [%s]\n", mark, strings.Join(words, ", "))
		fmt.Fprintf(&b, "%s  %s\n%s  on: %s\n%s  limit: %s\n", mark, h.when, mark, h.on, mark, formatDuration(h.timeout))
		if h.veto {
			fmt.Fprintf(&b, "%s  veto: true\n", mark)
		}
	}
	return b.String()
}

// addScriptHook adds a hook that runs an imported script through `baton hook`, with the arguments
// that the old tool passed.
func (d *draft) addScriptHook(h hook, tool, event string, words ...string) {
	h.args = append([]string{"baton", "hook", tool, event}, words...)
	d.hooks = append(d.hooks, h)
}

// addHostAliasesToHooks passes the old tool's host names to the hooks, so that the scripts receive
// the names that they expect.
func (d *draft) addHostAliasesToHooks() {
	var names []string
	for _, n := range d.nodes {
		if n.host != "" && n.host != n.name {
			names = append(names, n.name+"="+n.host)
		}
	}
	for i, h := range d.hooks {
		if len(names) > 0 && h.args[2] != "keepalived" { // keepalived passes no host names to its scripts
			d.hooks[i].args = slices.Insert(h.args, 3, "--hosts", strings.Join(names, ","))
		}
	}
}
