package config

import (
	"regexp"
	"slices"
	"strings"
)

// WithheldText replaces text that may contain a secret.
const WithheldText = "(withheld)"

// identifierKeyNames are the names of the text keys whose values are names, addresses or numbers.
var identifierKeyNames = strings.Fields(`above addresses admins after backend before below binlog_program claim cluster communities
	container datacenter destination endpoints exclude follows host http id interface issuer keep_files key listen mac manual_sites
	mode name name_servers neighbors next_hops node nodes owner primary proxies queue region replicas resolvers route_map routing
	secondaries server servers site sites sockets tables tcp through upstream url urls user version weights zone`)

// isFreeText reports whether the key's value can be any text, such as a command, an HTTP header or
// an SQL statement. It is true for a new text key until identifierKeyNames lists it.
func (k Key) isFreeText() bool {
	return (k.Kind == Text || k.Kind == StringList) && !slices.Contains(identifierKeyNames, k.Name())
}

// ShareableRows is like KeyValueRows, but withholds free text, in which a secret cannot be
// recognized. Of a command, it keeps the program.
func (c *Config) ShareableRows() []KeyValueRow {
	rows, table := c.KeyValueRows(), sharedKeyTable()
	for i, row := range rows {
		k, _ := table.lookup(row.Key)
		switch program, _, hasArguments := strings.Cut(row.Value, " "); {
		case !k.isFreeText(), row.Value == "", row.Value == "[]":
		case !k.isCommand:
			rows[i].Value = WithheldText
		case hasArguments:
			rows[i].Value = program + " " + WithheldText + "]"
		}
	}
	return rows
}

// FreeTextKeyPattern returns a regular expression for the paths of the keys that ShareableRows
// withholds.
func FreeTextKeyPattern() string {
	var all []string
	for _, k := range Keys() {
		if k.isFreeText() {
			all = append(all, strings.ReplaceAll(regexp.QuoteMeta(k.Path), `\[\]`, `\[[^\]]*\]`))
		}
	}
	return "(?:" + strings.Join(all, "|") + ")"
}
