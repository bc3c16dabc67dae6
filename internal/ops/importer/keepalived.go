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

// keepalivedStatement is a line of keepalived.conf, with the block in braces that follows it.
type keepalivedStatement struct {
	file  string
	line  int
	words []string
	body  []keepalivedStatement
}

func (s keepalivedStatement) arguments() string { return strings.Join(s.words[1:], " ") }

// keepalivedParser parses keepalived configuration files and the files that they include.
type keepalivedParser struct {
	variables         map[string]string     // variables defined by $NAME=VALUE lines
	hostSpecificLines []keepalivedStatement // conditional lines that apply to only one host
	includeDepth      int                   // how many included files are being read
}

// keepalivedToken is a word, a brace or a line break.
type keepalivedToken struct {
	text string
	line int
}

var (
	keepalivedTokenPattern      = regexp.MustCompile(`"[^"\n]*"|'[^'\n]*'|[!#][^\n]*|[{}\n]|[^\s{}"'!#]+`)
	keepalivedVariablePattern   = regexp.MustCompile(`\$\{?(\w+)\}?`)
	keepalivedDefinitionPattern = regexp.MustCompile(`^\s*\$(\w+)\s*=\s*(.*?)\s*$`)
)

// parseFile returns the statements of a keepalived configuration file.
func (r *keepalivedParser) parseFile(f inputFile) ([]keepalivedStatement, error) {
	var tokens []keepalivedToken
	for i, line := range strings.Split(f.text, "\n") {
		if m := keepalivedDefinitionPattern.FindStringSubmatch(line); m != nil {
			r.variables[m[1]] = r.expandVariables(m[2])
			continue
		}
		if only := strings.TrimSpace(line); strings.HasPrefix(only, "@") {
			r.hostSpecificLines = append(r.hostSpecificLines, keepalivedStatement{file: f.path, line: i + 1, words: strings.Fields(only)})
			continue
		}
		for _, word := range keepalivedTokenPattern.FindAllString(r.expandVariables(line)+"\n", -1) {
			if !strings.ContainsAny(word[:1], "!#") {
				tokens = append(tokens, keepalivedToken{word, i + 1})
			}
		}
	}
	rest, found, err := r.parseBlock(f, tokens, false)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%s:%d: unmatched closing brace", f.path, rest[0].line)
	}
	return found, err
}

func (r *keepalivedParser) expandVariables(line string) string {
	return keepalivedVariablePattern.ReplaceAllStringFunc(line, func(text string) string {
		if value, ok := r.variables[keepalivedVariablePattern.FindStringSubmatch(text)[1]]; ok {
			return value
		}
		return text
	})
}

// parseBlock parses statements up to the closing brace of the current block.
func (r *keepalivedParser) parseBlock(f inputFile, tokens []keepalivedToken, inner bool) (rest []keepalivedToken, all []keepalivedStatement, err error) {
	var current keepalivedStatement
	endStatement := func() error {
		if len(current.words) == 0 {
			return nil
		}
		s := current
		current = keepalivedStatement{}
		if strings.HasPrefix(s.words[0], "include") && len(s.words) > 1 {
			included, err := r.readIncludes(f, s)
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
			if next := slices.IndexFunc(tokens, func(t keepalivedToken) bool { return t.text != "\n" }); next >= 0 &&
				tokens[next].text == "{" && len(current.words) > 0 {
				continue // the opening brace of this statement is on a later line
			}
			if err := endStatement(); err != nil {
				return nil, nil, err
			}
		case "{":
			if len(current.words) == 0 {
				return nil, nil, fmt.Errorf("%s:%d: an opening brace has no keyword before it", f.path, t.line)
			}
			tokens, current.body, err = r.parseBlock(f, tokens, true)
			if err != nil {
				return nil, nil, err
			}
			if err := endStatement(); err != nil {
				return nil, nil, err
			}
		case "}":
			if err := endStatement(); err != nil || inner {
				return tokens, all, err
			}
			return append([]keepalivedToken{t}, tokens...), all, nil
		default:
			if len(current.words) == 0 {
				current.file, current.line = f.path, t.line
			}
			current.words = append(current.words, unquote(t.text))
		}
	}
	if inner {
		return nil, nil, fmt.Errorf("%s: a block that begins with { is not closed", f.path)
	}
	return nil, all, endStatement()
}

// maxIncludeDepth is the nesting depth above which the files are assumed to include each other.
const maxIncludeDepth = 100

// readIncludes reads the files that an include pattern matches. A relative pattern is resolved from
// the directory of the including file.
func (r *keepalivedParser) readIncludes(f inputFile, s keepalivedStatement) ([]keepalivedStatement, error) {
	pattern := s.arguments()
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(f.path), pattern)
	}
	paths, err := filepath.Glob(pattern)
	if err == nil && len(paths) == 0 && !strings.ContainsAny(pattern, "*?[") {
		err = errors.New("there is no such file")
	}
	r.includeDepth++
	defer func() { r.includeDepth-- }()
	if r.includeDepth > maxIncludeDepth {
		err = errors.New("the files include each other")
	}
	if err != nil {
		return nil, fmt.Errorf("%s:%d: include %s: %w", s.file, s.line, pattern, err)
	}

	var all []keepalivedStatement
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			continue
		}
		included, err := readInputFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: include: %w", s.file, s.line, err)
		}
		found, err := r.parseFile(included)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func readKeepalived(d *draft, files []inputFile) error {
	r := &keepalivedParser{variables: map[string]string{}}
	for _, f := range files {
		found, err := r.parseFile(f)
		if err != nil {
			return err
		}
		k := keepalivedImporter{draft: d}
		for _, s := range found {
			k.importTopLevel(s)
		}
		d.addMailTarget(k.smtp, k.from, k.to)
	}
	for _, s := range r.hostSpecificLines {
		d.recordSetting(Setting{File: s.file, Line: s.line, Name: strings.Join(s.words, " "), Outcome: NoEquivalent,
			Why: "the line applies to only one host"})
	}
	return nil
}

// keepalivedImporter imports the keepalived configuration of one host.
type keepalivedImporter struct {
	*draft
	smtp, from string
	to         []string
}

func (s keepalivedStatement) toSetting(block string) Setting {
	name := s.words[0]
	if block != "" {
		name = block + "." + name
	}
	one := Setting{File: s.file, Line: s.line, Name: name, Value: s.arguments()}
	for _, inner := range s.body {
		one.list = append(one.list, strings.Join(inner.words, " "))
	}
	if len(one.list) > 0 && one.Value == "" {
		one.Value = strings.Join(one.list, "; ")
	}
	return one
}

func (k *keepalivedImporter) importTopLevel(s keepalivedStatement) {
	switch s.words[0] {
	case "global_defs":
		for _, one := range s.body {
			k.importGlobalDef(one.toSetting("global_defs"))
		}
	case "vrrp_instance":
		k.importInstance(s)
	case "vrrp_sync_group":
		for _, one := range s.body {
			k.importInstanceSetting(s, one, "--group", nil)
		}
	default:
		k.applyRules(keepalivedTopLevelRules(), s.toSetting(""))
	}
}

func (k *keepalivedImporter) importGlobalDef(s Setting) {
	switch strings.TrimPrefix(s.Name, "global_defs.") {
	case "notification_email":
		k.to = s.list
		if len(k.to) == 0 {
			k.to = strings.Fields(s.Value)
		}
		s.markImported("notify.targets", "mail")
	case "notification_email_from":
		k.from = s.Value
		s.markImported("notify.targets", "mail")
	case "smtp_server":
		k.smtp = strings.Join(strings.Fields(s.Value), ":")
		s.markImported("notify.targets", "mail")
	default:
		s.Outcome, s.Why = BuiltIn, "it configures VRRP or keepalived itself, which Baton does not use"
	}
	k.recordSetting(s)
}

// importInstance imports a vrrp_instance block.
func (k *keepalivedImporter) importInstance(s keepalivedStatement) {
	get := func(name string) string {
		for _, one := range s.body {
			if one.words[0] == name {
				return one.arguments()
			}
		}
		return ""
	}

	var self *node
	for _, name := range []string{"unicast_src_ip", "mcast_src_ip"} {
		if ip := parseIP(get(name)); ip.IsValid() {
			self = k.nodeForIP(ip.String())
		}
	}
	for _, one := range s.body {
		switch one.words[0] {
		case "virtual_ipaddress", "virtual_ipaddress_excluded":
			k.importAddresses(s, one, get("interface"), slices.ContainsFunc(s.body,
				func(other keepalivedStatement) bool { return other.words[0] == "use_vmac" }))
		default:
			k.importInstanceSetting(s, one, "--instance", self)
		}
	}
}

// nodeForIP returns the node with the given IP address. A new node gets no host name, because
// keepalived never passed one to its scripts.
func (k *keepalivedImporter) nodeForIP(ip string) *node {
	known := len(k.nodes)
	n := k.nodeForHost(ip)
	if len(k.nodes) > known {
		n.host = ""
	}
	return n
}

// importAddresses imports lines in the syntax of `ip addr add`: ADDRESS[/LENGTH] [dev NAME] [label
// NAME] …
func (k *keepalivedImporter) importAddresses(instance, s keepalivedStatement, device string, mac bool) {
	for _, line := range s.body {
		one := line.toSetting(strings.Join(instance.words, " "))
		one.Name, one.Value = strings.Join(instance.words, " ")+"."+s.words[0], strings.Join(line.words, " ")
		text, _, _ := strings.Cut(line.words[0], "/")
		a := address{ip: parseIP(text), device: device}
		for i, word := range line.words[:len(line.words)-1] {
			if word == "dev" {
				a.device = line.words[i+1]
			}
		}
		if mac {
			a.mac = "auto"
		}
		if !a.ip.IsValid() {
			one.Outcome, one.Why = NoEquivalent, "not a valid IP address"
			k.recordSetting(one)
			continue
		}
		k.addAddress(a)
		one.markImported("addresses", a.ip.String())
		one.Why = "stop keepalived before Baton becomes active, or keep it with `baton config keepalived`. Put addresses for readers in readers.addresses"
		k.recordSetting(one)
	}
}

// importInstanceSetting imports any other statement of a vrrp_instance or vrrp_sync_group block.
func (k *keepalivedImporter) importInstanceSetting(block, s keepalivedStatement, kind string, self *node) {
	one := s.toSetting(strings.Join(block.words, " "))
	switch name := s.words[0]; {
	case name == "unicast_peer":
		for _, peer := range s.body {
			if parseIP(peer.words[0]).IsValid() {
				k.nodeForIP(peer.words[0])
			}
		}
		one.markImported("nodes", "")
	case name == "unicast_src_ip", name == "mcast_src_ip":
		one.markImported("nodes", "")
	case name == "priority" && self != nil:
		self.preference, _ = strconv.Atoi(one.Value)
		one.markImported("nodes[].prefer", one.Value)
		one.Why = "it decides among equally good candidates; Baton does not fail back automatically"
	case name == "use_vmac":
		one.markImported("addresses[].mac", "auto")
	case strings.HasPrefix(name, "notify"):
		k.importNotifyScript(block, s, kind, one)
		return
	default:
		k.applyRules(keepalivedInstanceRules(), Setting{File: s.file, Line: s.line, Name: name, Value: one.Value})
		k.settings[len(k.settings)-1].Name = one.Name
		return
	}
	k.recordSetting(one)
}

// importNotifyScript imports a notify script as a hook. The script name may be followed by the user
// that runs it.
func (k *keepalivedImporter) importNotifyScript(block, s keepalivedStatement, kind string, one Setting) {
	h := hook{name: kebabCase(strings.ReplaceAll(s.words[0], "_", "-")), sourceSetting: s.words[0], phaseEntry: "before: [steady]", runsOn: "every",
		timeout: time.Minute}
	instance := strings.Join(block.words[1:], " ")
	switch s.words[0] {
	case "notify", "notify_master", "notify_backup":
	default:
		one.Outcome, one.Why = NoEquivalent, "Baton has no such state; notify.targets are notified about problems"
		k.recordSetting(one)
		return
	}
	if len(s.words) < 2 {
		one.Outcome, one.Why = BuiltIn, "no script is configured"
		k.recordSetting(one)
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
		h.name += "-" + deriveName(instance)
	}
	if !slices.ContainsFunc(k.hooks, func(other hook) bool { return other.name == h.name }) { // another host's file may contain the same script
		k.addScriptHook(h, "keepalived", s.words[0], append(words, s.words[1])...)
	}
	one.markImported("hooks", h.name)
	one.Why = "it runs as root, on the hosts that gain or lose the primary role"
	k.recordSetting(one)
}

func keepalivedInstanceRules() []rule {
	return []rule{
		{names: "interface dont_track_primary", outcome: BuiltIn, why: "the interface is configured for each address"},
		{names: "state nopreempt preempt* priority", outcome: BuiltIn, why: "Baton does not fail back automatically; prefer: on a node decides among equal candidates"},
		{names: "virtual_router_id advert_int authentication *garp* version *checksum* mcast* unicast* vmac* native_ipv6 accept no_accept debug strict_mode lower_prio* higher_prio* kernel_rx* skip_check*",
			outcome: BuiltIn, why: "it configures VRRP, which Baton does not use"},
		{names: "track_interface", outcome: NoEquivalent,
			why: "if clients use a separate network, configure it in detection.track"},
		{names: "track_*", outcome: BuiltIn, why: "Baton runs its own health checks; for a custom statement, use server.business"},
		{names: "virtual_routes virtual_rules", outcome: NoEquivalent, why: "a hook can set them"},
		{names: "smtp_alert", outcome: BuiltIn, why: "notify.targets are notified about every failover and switchover"},
		{names: "group global_tracking", outcome: BuiltIn, why: "all addresses move together"},
	}
}

func keepalivedTopLevelRules() []rule {
	return []rule{
		{names: "vrrp_script vrrp_track_process vrrp_track_file track_file", outcome: BuiltIn,
			why: "Baton runs its own health checks; for a custom statement, use server.business"},
		{names: "virtual_server* ", outcome: NoEquivalent, why: "keepalived can continue to balance the load, without managing the addresses"},
		{names: "static_* bfd_instance garp_group linkbeat_interfaces net_namespace* instance", outcome: NoEquivalent,
			why: "it is unrelated to failover: leave it to keepalived or to the host's network configuration"},
	}
}
