package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// configDraft is the Baton configuration while it is being built from the imported files.
type configDraft struct {
	flagValues           generate.Options
	serverUnitOf         func(flavor string) string
	cluster              string
	nodes                []*node
	generatedNames       bool // at least one node name was generated
	addresses            []address
	keys                 map[string]string // scalar values in YAML syntax, by key path
	hooks                []hook
	lists                map[string][]string // additional YAML list entries, one line each, keyed by the list's name
	secrets              map[string]config.Secret
	replicationAccount   replicationAccount
	settings             []Setting
	neverPromotePatterns []*regexp.Regexp // patterns of the hosts that must never be promoted
	sitePattern          *regexp.Regexp   // extracts the site from a host name
	service              *serviceDraft    // nil for a database cluster
	questions            config.Findings  // what the operator must decide before the configuration can be used
	hints                []string
}

// node is a cluster node as described by the imported files and the operator's flags.
type node struct {
	name         string
	host         string // host name or address in the imported files
	ip           netip.Addr
	role         cluster.Role
	site         string
	port         int // 0 means the cluster's common port
	preference   int
	neverPromote bool
}

type address struct {
	ip     netip.Addr
	device string
	mac    string
	site   string
	// replacedDevice is the network interface that an earlier imported file gave for this VIP, if
	// it differs from the current one.
	replacedDevice string
}

// hook is a script of the old tool that Baton runs as a hook.
type hook struct {
	name          string
	sourceSetting string // name of the imported setting
	// origin identifies the keepalived block and notify script that the hook comes from. It
	// prevents duplicate hooks when the files of several hosts name the same script.
	origin     string
	args       []string
	phaseEntry string // the before: or after: entry, in YAML syntax
	runsOn     string
	timeout    time.Duration
	veto       bool
	// disabledReason is why the hook is written only as a comment. It is empty for an active hook.
	disabledReason string
}

func newConfigDraft(o Options) *configDraft {
	return &configDraft{service: newServiceDraft(o), flagValues: o.FlagValues, serverUnitOf: o.ServerUnitOf, keys: map[string]string{}, lists: map[string][]string{},
		secrets: map[string]config.Secret{}}
}

// nodeForHost returns the node for a host name or IP address from an imported file, and creates it
// if necessary.
func (d *configDraft) nodeForHost(host string) *node {
	host = strings.TrimSpace(host)
	ip := parseIP(host)
	i := slices.IndexFunc(d.nodes, func(n *node) bool {
		return host != "" && strings.EqualFold(n.host, host) || ip.IsValid() && n.ip == ip
	})
	if i >= 0 {
		return d.nodes[i]
	}
	n := &node{host: host, ip: ip, role: cluster.DataRole}
	d.nodes = append(d.nodes, n)
	return n
}

// nodeForServer returns the node for a server that is given as HOST or HOST:PORT.
func (d *configDraft) nodeForServer(text string) *node {
	host, port := splitPort(text)
	n := d.nodeForHost(host)
	if port != 0 {
		n.port = port
	}
	return n
}

// splitPort splits HOST:PORT or [IPv6]:PORT. It returns port 0 if text has no port.
func splitPort(text string) (host string, port int) {
	text = strings.TrimSpace(text)
	if _, err := netip.ParseAddr(text); err == nil {
		return text, 0
	}
	i := strings.LastIndexByte(text, ':')
	if i < 0 {
		return strings.Trim(text, "[]"), 0
	}
	port, err := strconv.Atoi(text[i+1:])
	if err != nil {
		return strings.Trim(text, "[]"), 0
	}
	return strings.Trim(text[:i], "[]"), port
}

// parseIP parses text as an IP address. It returns the zero Addr if text is not one.
func parseIP(text string) netip.Addr {
	ip, _ := netip.ParseAddr(strings.Trim(strings.TrimSpace(text), "[]"))
	return ip
}

// portSuffix returns ":PORT", or "" if port is empty.
func portSuffix(port string) string {
	if port == "" {
		return ""
	}
	return ":" + port
}

// addSecret stores a password that will be written to a file next to the configuration.
func (d *configDraft) addSecret(file, text string) { d.secrets[file] = config.NewSecret(text) }

// setReplicationAccount records the replication account. An empty user or password keeps the
// earlier value.
func (d *configDraft) setReplicationAccount(user, password string) {
	d.replicationAccount = replicationAccount{cmp.Or(user, d.replicationAccount.user), cmp.Or(password, d.replicationAccount.password)}
}

// importDuration sets a configuration key to the setting's value, interpreted in unit. If the value
// is not a positive number, Baton's default is used.
func (d *configDraft) importDuration(s *Setting, key string, unit time.Duration) {
	n, err := strconv.ParseFloat(s.Value, 64)
	if err != nil || n <= 0 {
		s.Outcome, s.Why = BuiltIn, "0 means no limit; Baton uses its default for "+key
		return
	}
	text := formatDuration(time.Duration(n * float64(unit)))
	d.keys[key] = text
	s.markImported(key, text)
}

// formatDuration formats t without trailing zero units, for example "1h" instead of "1h0m0s".
func formatDuration(t time.Duration) string {
	text := t.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// addMailTarget adds an email notification target.
func (d *configDraft) addMailTarget(server, from string, to []string) {
	if server == "" || len(to) == 0 {
		return
	}
	if _, port := splitPort(server); port == 0 {
		server += ":25"
	}
	d.addListEntry("notify.targets", fmt.Sprintf(
		"{name: mail, kind: mail, server: %s, security: none, from: %s, to: %s}",
		generate.Quote(server), generate.Quote(cmp.Or(from, "baton@localhost")), quoteList(to)))
}

// addListEntry adds an entry to a YAML list, unless the file of another host has already added it.
func (d *configDraft) addListEntry(list, entry string) {
	if !slices.Contains(d.lists[list], entry) {
		d.lists[list] = append(d.lists[list], entry)
	}
}
