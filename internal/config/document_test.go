package config

import (
	"fmt"
	"slices"
	"strings"
)

// ReferenceMarkdown returns the key reference as Markdown, for docs/reference/configuration.md.
func ReferenceMarkdown() string {
	var b strings.Builder
	b.WriteString(referenceHeader)
	for _, part := range keySections() {
		general := slices.DeleteFunc(slices.Clone(part.keys), func(k Key) bool { return endpointKindOfKey(k) != "" })
		fmt.Fprintf(&b, "\n### %s\n\n%s", part.title, keyTableMarkdown(general, ""))
		if len(general) < len(part.keys) {
			b.WriteString("\nEach kind of endpoint has keys of its own. They are in the page that describes it: see [clients.md](../clients.md#all-ways).\n")
		}
	}
	b.WriteString(referenceFooter())
	return b.String()
}

// EndpointKeysMarkdown returns the keys of the given endpoint kinds as Markdown, for the page that
// describes them.
func EndpointKeysMarkdown(kinds ...string) string {
	return keyTableMarkdown(slices.DeleteFunc(endpointListKeys(), func(k Key) bool { return !slices.Contains(kinds, endpointKindOfKey(k)) }),
		endpointsPrefix)
}

const endpointsPrefix = "endpoints[]."

// endpointKindOfKey returns the endpoint kind that a key belongs to, or "" if the key is not
// specific to one kind.
func endpointKindOfKey(k Key) string {
	path, is := strings.CutPrefix(k.Path, endpointsPrefix)
	kind, _, deeper := strings.Cut(path, ".")
	if !is || !deeper {
		return ""
	}
	return kind
}

// keyTableMarkdown returns a Markdown table with one row per key. It removes prefix from the key
// paths.
func keyTableMarkdown(keys []Key, prefix string) string {
	var b strings.Builder
	b.WriteString("| key | what | type | default | bounds | same | HUP |\n|---|---|---|---|---|---|---|\n")
	for _, k := range keys {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s | %s |\n", strings.TrimPrefix(k.Path, prefix), escapeTableCell(k.docWithExample()),
			escapeTableCell(k.typeDescription()), escapeTableCell(k.defaultDescription()), k.rangeDescription(), yesOrEmpty(k.SameOnAllNodes), yesOrEmpty(k.Reloadable))
	}
	return b.String()
}

func escapeTableCell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

func yesOrEmpty(yes bool) string {
	if yes {
		return "yes"
	}
	return ""
}

// profileTable returns a Markdown table with the effective value of every key that depends on the
// profile.
func profileTable() string {
	var b strings.Builder
	b.WriteString("| key | short | fast | balanced | wan | rule |\n|---|---|---|---|---|---|\n")
	var columns []map[string]string
	for _, p := range []Profile{ShortProfile, Fast, Balanced, WAN} {
		column := make(map[string]string)
		cfg, _ := Parse("baton.yaml", fmt.Appendf(nil, minimalConfig, p))
		for _, r := range cfg.Rows() {
			column[r.Key] = r.Value
		}
		columns = append(columns, column)
	}

	for _, k := range Keys() {
		s, f, m, w := columns[0][k.Path], columns[1][k.Path], columns[2][k.Path], columns[3][k.Path]
		if s == f && f == m && m == w {
			continue
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", k.Path, s, f, m, w, k.DefaultRule)
	}
	return b.String()
}

// minimalConfig is the shortest valid configuration, with a placeholder for the profile.
const minimalConfig = `profile: %s
node: db1
cluster: shop
nodes:
  - {name: db1, address: 10.77.0.11}
  - {name: db2, address: 10.77.0.12}
  - {name: w1, role: witness, address: 10.77.0.20}
server:
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
`

const referenceHeader = `# Configuration

<!-- Written by a test from the table of keys in internal/config. Do not edit:
     change the table, then run go test ./internal/config -run Documentation -update -->

One YAML file, ` + "`/etc/baton/baton.yaml`" + `, the same on every node but for ` + "`node:`" + `.
` + "`baton init`" + ` writes it, with certificates, passwords and the SQL for the accounts;
files for common situations are in [examples](../examples). ` + "`baton config check`" + ` judges it together with the host and
the servers, and changes nothing; ` + "`baton config show`" + ` prints every value in force and where it comes from.

What belongs to the cluster can be changed for all nodes at once, with ` + "`baton config set`" + ` and ` + "`baton config edit`" + `
([operate.md](../operate.md#change-the-configuration)): all keys that are marked *same*, and the numbers and switches
among the others, but no path, no command, and nothing below node, cluster, mode, data_dir, run_dir, store, tls, server, http,
dns and log. From the first such change on, the file does not count for keys marked *same*.

An unknown key, a value without its unit, or a combination that cannot work keeps the
agent from starting. Everything that is wrong is reported at once, with its line and what to do:

    baton.yaml:12: nodes[1].role: "withness" is no role; use data or witness

How to read the tables:

- *type*: a **duration** is a number with its unit: ` + "`750ms`, `2s`, `1m30s`" + `. A **path** that does not begin with
  a slash counts from the directory of the file. A **list** is ` + "`[a, b]`" + `.
- *same*: must be the same on every node. Nodes that differ say so (` + "`config-differs`" + `). If they
  differ in cluster, nodes, sites, timing or durability, automatic failovers wait until they agree.
- *HUP*: changes at run time with SIGHUP (` + "`systemctl reload baton`" + `). Everything else is refused by name, and
  takes effect when the agent is restarted.
- Secrets are never in this file, but in files that it names. Those must not be readable by everybody.

The smallest file that is accepted:

` + "```yaml\n" + `node: db1
cluster: shop
nodes:
  - {name: db1, address: 10.77.0.11}
  - {name: db2, address: 10.77.0.12}
  - {name: w1, role: witness, address: 10.77.0.20}
server:
  replication: {password_file: repl.password}
  probe: {password_file: probe.password}
` + "```\n" + `
## Every key
`

func referenceFooter() string {
	return `
## What the profiles come to

` + profileTable() + `
The rules that are kept: an election takes at least five heartbeats; a call to the store at most a quarter of the lease, the
time between renewals at most a third; lease − renew − call − margin is more than nothing; handoff is longer than drain;
promote_stall and ack_leave are no shorter than the lease; hang is at least twice detection.suspect.

Probes follow the adaptive interval: normal while all is well, suspect after the first failure, critical after the
second, until the layer is up again.

How to change the lease, passwords and certificates of a running cluster: [operate.md](../operate.md#change-the-configuration).
`
}
