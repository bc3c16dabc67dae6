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

// draft is a configuration as far as it is known.
type draft struct {
	known    generate.Options
	unitOf   func(flavor string) string
	cluster  string
	nodes    []*node
	named    bool // a name of a node was made up
	adrs     []address
	keys     map[string]string // single values, as they are written, by their paths
	hooks    []hook
	lists    map[string][]string // further entries of lists, a line each
	secrets  map[string]config.Secret
	repl     replicationAccount
	settings []Setting
	never    []*regexp.Regexp // hosts that are never promoted
	sites    *regexp.Regexp   // finds the site in a host's name
}

// node is a member as the old files and the person tell of it.
type node struct {
	name   string
	host   string // what the old files call it
	ip     netip.Addr
	role   cluster.Role
	site   string
	port   int // 0: that of all
	prefer int
	never  bool
}

type address struct {
	ip     netip.Addr
	device string
	mac    string
}

// hook is a script that Baton runs as the old tool did.
type hook struct {
	name  string
	from  string // the setting that had it
	args  []string
	when  string // before: or after:, as it is written
	on    string
	limit time.Duration
	veto  bool
	// off says why it is only written as a comment; empty: it is run.
	off string
}

func newDraft(o Options) *draft {
	return &draft{known: o.Known, unitOf: o.UnitOf, keys: map[string]string{}, lists: map[string][]string{},
		secrets: map[string]config.Secret{}}
}

// at finds the node that an old file calls host, which may be an address, or makes it.
func (d *draft) at(host string) *node {
	host = strings.TrimSpace(host)
	ip := addressOf(host)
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

// server finds the node of a server that is written as HOST or HOST:PORT.
func (d *draft) server(text string) *node {
	host, port := splitPort(text)
	n := d.at(host)
	if port != 0 {
		n.port = port
	}
	return n
}

// splitPort takes a port off HOST:PORT, [IPv6]:PORT, or an address without one.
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

// addressOf is the address that a text is; none if it is something else.
func addressOf(text string) netip.Addr {
	ip, _ := netip.ParseAddr(strings.Trim(strings.TrimSpace(text), "[]"))
	return ip
}

// portOf is how a port stands behind a host.
func portOf(port string) string {
	if port == "" {
		return ""
	}
	return ":" + port
}

// secret keeps a password for a file beside the configuration.
func (d *draft) secret(file, text string) { d.secrets[file] = config.NewSecret(text) }

// replication notes the account that replicas connect with. Either part may be empty.
func (d *draft) replication(user, password string) {
	d.repl = replicationAccount{cmp.Or(user, d.repl.user), cmp.Or(password, d.repl.password)}
}

// duration sets a key to a time, if the configuration takes it.
func (d *draft) duration(s *Setting, key string, unit time.Duration) {
	n, err := strconv.ParseFloat(s.Value, 64)
	if err != nil || n <= 0 {
		s.Became, s.Why = ByItself, "0 is no limit; Baton has its default for "+key
		return
	}
	text := short(time.Duration(n * float64(unit)))
	d.keys[key] = text
	s.taken(key, text)
}

// short writes a time without the zeros at its end.
func short(t time.Duration) string {
	text := t.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// mail adds a target for messages.
func (d *draft) mail(server, from string, to []string) {
	if server == "" || len(to) == 0 {
		return
	}
	if _, port := splitPort(server); port == 0 {
		server += ":25"
	}
	quoted := make([]string, len(to))
	for i, t := range to {
		quoted[i] = generate.Quote(t)
	}
	d.lists["notify.targets"] = append(d.lists["notify.targets"], fmt.Sprintf(
		"{name: mail, kind: mail, server: %s, security: none, from: %s, to: [%s]}",
		generate.Quote(server), generate.Quote(cmp.Or(from, "baton@localhost")), strings.Join(quoted, ", ")))
}
