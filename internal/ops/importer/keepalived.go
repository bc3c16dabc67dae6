package importer

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var keepalivedBlock = regexp.MustCompile(`(?m)^\s*((vrrp_instance|vrrp_sync_group|vrrp_script|global_defs|virtual_server)\b|include\s+\S+\.conf\s*$)`)

func isKeepalived(text string) bool { return keepalivedBlock.MatchString(text) }

// statement is a line of keepalived.conf, with what stands in braces behind it.
type statement struct {
	file  string
	line  int
	words []string
	body  []statement
}

func (s statement) rest() string { return strings.Join(s.words[1:], " ") }

// kaReader takes files of keepalived apart, with those that they include.
type kaReader struct {
	variables map[string]string // as $NAME=VALUE defines them
	skipped   []statement       // lines for one host only
	deep      int
}

// token is a word, a brace or the end of a line.
type token struct {
	text string
	line int
}

var (
	kaWord     = regexp.MustCompile(`"[^"\n]*"|'[^'\n]*'|[!#][^\n]*|[{}\n]|[^\s{}"'!#]+`)
	kaVariable = regexp.MustCompile(`\$\{?(\w+)\}?`)
	kaDefines  = regexp.MustCompile(`^\s*\$(\w+)\s*=\s*(.*?)\s*$`)
)

// read returns the statements of a file.
func (r *kaReader) read(f file) ([]statement, error) {
	var tokens []token
	for i, line := range strings.Split(f.text, "\n") {
		if m := kaDefines.FindStringSubmatch(line); m != nil {
			r.variables[m[1]] = r.replaced(m[2])
			continue
		}
		if only := strings.TrimSpace(line); strings.HasPrefix(only, "@") {
			r.skipped = append(r.skipped, statement{file: f.path, line: i + 1, words: strings.Fields(only)})
			continue
		}
		for _, word := range kaWord.FindAllString(r.replaced(line)+"\n", -1) {
			if !strings.ContainsAny(word[:1], "!#") {
				tokens = append(tokens, token{word, i + 1})
			}
		}
	}
	rest, found, err := r.block(f, tokens, false)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%s:%d: this brace closes nothing", f.path, rest[0].line)
	}
	return found, err
}

func (r *kaReader) replaced(line string) string {
	return kaVariable.ReplaceAllStringFunc(line, func(text string) string {
		if value, ok := r.variables[kaVariable.FindStringSubmatch(text)[1]]; ok {
			return value
		}
		return text
	})
}

// block takes statements up to the brace that closes them.
func (r *kaReader) block(f file, tokens []token, inner bool) (rest []token, all []statement, err error) {
	var now statement
	end := func() error {
		if len(now.words) == 0 {
			return nil
		}
		s := now
		now = statement{}
		if strings.HasPrefix(s.words[0], "include") && len(s.words) > 1 {
			included, err := r.include(f, s)
			all = append(all, included...)
			return err
		}
		all = append(all, s)
		return nil
	}

	for len(tokens) > 0 {
		t := tokens[0]
		tokens = tokens[1:]
		switch t.text {
		case "\n":
			if next := slices.IndexFunc(tokens, func(t token) bool { return t.text != "\n" }); next >= 0 &&
				tokens[next].text == "{" && len(now.words) > 0 {
				continue // the brace of this statement stands on a line of its own
			}
			if err := end(); err != nil {
				return nil, nil, err
			}
		case "{":
			if len(now.words) == 0 {
				return nil, nil, fmt.Errorf("%s:%d: nothing stands before this brace", f.path, t.line)
			}
			tokens, now.body, err = r.block(f, tokens, true)
			if err != nil {
				return nil, nil, err
			}
			if err := end(); err != nil {
				return nil, nil, err
			}
		case "}":
			if err := end(); err != nil || inner {
				return tokens, all, err
			}
			return append([]token{t}, tokens...), all, nil
		default:
			if len(now.words) == 0 {
				now.file, now.line = f.path, t.line
			}
			now.words = append(now.words, unquoted(t.text))
		}
	}
	if inner {
		return nil, nil, fmt.Errorf("%s: a block that begins with { is not closed", f.path)
	}
	return nil, all, end()
}

// include reads the files that a pattern names, which counts from the file's own directory.
func (r *kaReader) include(f file, s statement) ([]statement, error) {
	pattern := s.rest()
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(f.path), pattern)
	}
	paths, err := filepath.Glob(pattern)
	if err == nil && len(paths) == 0 && !strings.ContainsAny(pattern, "*?[") {
		err = errors.New("there is no such file")
	}
	if r.deep++; r.deep > 100 {
		err = errors.New("the files include each other")
	}
	if err != nil {
		return nil, fmt.Errorf("%s:%d: include %s: %w", s.file, s.line, pattern, err)
	}

	var all []statement
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			continue
		}
		included, err := open(path)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: include: %w", s.file, s.line, err)
		}
		found, err := r.read(included)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func readKeepalived(d *draft, files []file) error {
	r := &kaReader{variables: map[string]string{}}
	for _, f := range files {
		found, err := r.read(f)
		if err != nil {
			return err
		}
		k := kaFile{draft: d}
		for _, s := range found {
			k.top(s)
		}
		d.mail(k.smtp, k.from, k.to)
	}
	for _, s := range r.skipped {
		d.add(Setting{File: s.file, Line: s.line, Name: strings.Join(s.words, " "), Became: NoEqual,
			Why: "the line is for one host only"})
	}
	return nil
}

// kaFile is what one host's keepalived is told.
type kaFile struct {
	*draft
	smtp, from string
	to         []string
}

func (s statement) setting(block string) Setting {
	name := s.words[0]
	if block != "" {
		name = block + "." + name
	}
	one := Setting{File: s.file, Line: s.line, Name: name, Value: s.rest()}
	for _, inner := range s.body {
		one.list = append(one.list, strings.Join(inner.words, " "))
	}
	if len(one.list) > 0 && one.Value == "" {
		one.Value = strings.Join(one.list, "; ")
	}
	return one
}

func (k *kaFile) top(s statement) {
	switch s.words[0] {
	case "global_defs":
		for _, one := range s.body {
			k.global(one.setting("global_defs"))
		}
	case "vrrp_instance":
		k.instance(s)
	case "vrrp_sync_group":
		for _, one := range s.body {
			k.inInstance(s, one, "--group", nil)
		}
	default:
		k.apply(kaRules(), s.setting(""))
	}
}

func (k *kaFile) global(s Setting) {
	switch strings.TrimPrefix(s.Name, "global_defs.") {
	case "notification_email":
		k.to = s.list
		if len(k.to) == 0 {
			k.to = strings.Fields(s.Value)
		}
		s.taken("notify.targets", "mail")
	case "notification_email_from":
		k.from = s.Value
		s.taken("notify.targets", "mail")
	case "smtp_server":
		k.smtp = strings.Join(strings.Fields(s.Value), ":")
		s.taken("notify.targets", "mail")
	default:
		s.Became, s.Why = ByItself, "it is about VRRP or keepalived itself, which Baton does without"
	}
	k.add(s)
}

// instance reads a vrrp_instance.
func (k *kaFile) instance(s statement) {
	get := func(name string) string {
		for _, one := range s.body {
			if one.words[0] == name {
				return one.rest()
			}
		}
		return ""
	}

	var self *node
	for _, name := range []string{"unicast_src_ip", "mcast_src_ip"} {
		if ip := addressOf(get(name)); ip.IsValid() {
			self = k.member(ip.String())
		}
	}
	for _, one := range s.body {
		switch one.words[0] {
		case "virtual_ipaddress", "virtual_ipaddress_excluded":
			k.addresses(s, one, get("interface"), slices.ContainsFunc(s.body,
				func(other statement) bool { return other.words[0] == "use_vmac" }))
		default:
			k.inInstance(s, one, "--instance", self)
		}
	}
}

// member is the node with an address. Scripts never heard of that one from keepalived.
func (k *kaFile) member(ip string) *node {
	known := len(k.nodes)
	n := k.at(ip)
	if len(k.nodes) > known {
		n.host = ""
	}
	return n
}

// addresses reads lines as ip addr add takes them: ADDRESS[/LENGTH] [dev NAME] [label NAME] …
func (k *kaFile) addresses(instance, s statement, device string, mac bool) {
	for _, line := range s.body {
		one := line.setting(strings.Join(instance.words, " "))
		one.Name, one.Value = strings.Join(instance.words, " ")+"."+s.words[0], strings.Join(line.words, " ")
		text, _, _ := strings.Cut(line.words[0], "/")
		a := address{ip: addressOf(text), device: device}
		for i, word := range line.words[:len(line.words)-1] {
			if word == "dev" {
				a.device = line.words[i+1]
			}
		}
		if mac {
			a.mac = "auto"
		}
		if !a.ip.IsValid() {
			one.Became, one.Why = NoEqual, "it is no address"
			k.add(one)
			continue
		}
		k.address(a)
		one.taken("addresses", a.ip.String())
		one.Why = "stop keepalived before Baton is active, or keep it: `baton config keepalived`. An address for readers belongs into readers.addresses"
		k.add(one)
	}
}

// inInstance reads what else stands in a vrrp_instance or vrrp_sync_group.
func (k *kaFile) inInstance(block, s statement, kind string, self *node) {
	one := s.setting(strings.Join(block.words, " "))
	switch name := s.words[0]; {
	case name == "unicast_peer":
		for _, peer := range s.body {
			if addressOf(peer.words[0]).IsValid() {
				k.member(peer.words[0])
			}
		}
		one.taken("nodes", "")
	case name == "unicast_src_ip", name == "mcast_src_ip":
		one.taken("nodes", "")
	case name == "priority" && self != nil:
		self.prefer, _ = strconv.Atoi(one.Value)
		one.taken("nodes[].prefer", one.Value)
		one.Why = "it decides among equally good nodes; Baton does not move the role back by itself"
	case name == "use_vmac":
		one.taken("addresses[].mac", "auto")
	case strings.HasPrefix(name, "notify"):
		k.notify(block, s, kind, one)
		return
	default:
		k.apply(kaInstanceRules(), Setting{File: s.file, Line: s.line, Name: name, Value: one.Value})
		k.settings[len(k.settings)-1].Name = one.Name
		return
	}
	k.add(one)
}

// notify takes over a script. Behind it may stand the user that runs it.
func (k *kaFile) notify(block, s statement, kind string, one Setting) {
	h := hook{name: dashed(strings.ReplaceAll(s.words[0], "_", "-")), from: s.words[0], when: "before: [steady]", on: "every",
		limit: time.Minute}
	instance := strings.Join(block.words[1:], " ")
	switch s.words[0] {
	case "notify", "notify_master", "notify_backup":
	default:
		one.Became, one.Why = NoEqual, "Baton has no such state; notify.targets are told when something is out of order"
		k.add(one)
		return
	}
	if len(s.words) < 2 {
		one.Became, one.Why = ByItself, "it names no script"
		k.add(one)
		return
	}

	var words []string
	if s.words[0] == "notify" {
		words = []string{kind, instance}
		for _, other := range block.body {
			if other.words[0] == "priority" && len(other.words) > 1 {
				words = append(words, "--priority", other.words[1])
			}
		}
	}
	if len(k.hooks) > 0 && slices.ContainsFunc(k.hooks, func(other hook) bool { return other.name == h.name }) {
		h.name += "-" + nameOf(instance)
	}
	if !slices.ContainsFunc(k.hooks, func(other hook) bool { return other.name == h.name }) { // another host's file has it, too
		k.script(h, "keepalived", s.words[0], append(words, s.words[1])...)
	}
	one.taken("hooks", h.name)
	one.Why = "it runs as root, on the hosts that get or lose the role"
	k.add(one)
}

func kaInstanceRules() []rule {
	return []rule{
		{names: "interface dont_track_primary", fate: ByItself, why: "it stands at the addresses"},
		{names: "state nopreempt preempt* priority", fate: ByItself, why: "Baton leaves the role where it is; prefer: at a node decides among equals"},
		{names: "virtual_router_id advert_int authentication *garp* version *checksum* mcast* unicast* vmac* native_ipv6 accept no_accept debug strict_mode lower_prio* higher_prio* kernel_rx* skip_check*",
			fate: ByItself, why: "it is about VRRP, which Baton does without"},
		{names: "track_interface", fate: NoEqual,
			why: "if clients come by a network of their own, write it at detection.track"},
		{names: "track_*", fate: ByItself, why: "Baton itself looks whether the server works; a statement of your own: server.business"},
		{names: "virtual_routes virtual_rules", fate: NoEqual, why: "a hook can set them"},
		{names: "smtp_alert", fate: ByItself, why: "notify.targets are told of every switch"},
		{names: "group global_tracking", fate: ByItself, why: "all addresses move together"},
	}
}

func kaRules() []rule {
	return []rule{
		{names: "vrrp_script vrrp_track_process vrrp_track_file track_file", fate: ByItself,
			why: "Baton itself looks whether the server works; a statement of your own: server.business"},
		{names: "virtual_server* ", fate: NoEqual, why: "keepalived can go on balancing, without the addresses"},
		{names: "static_* bfd_instance garp_group linkbeat_interfaces net_namespace* instance", fate: NoEqual,
			why: "it is not about the role: leave it to keepalived or to the host's network"},
	}
}
