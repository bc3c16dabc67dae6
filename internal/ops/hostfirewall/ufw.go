package hostfirewall

import (
	"context"
	"regexp"
	"strconv"
	"strings"
)

// ufwConfig holds the incoming rules of ufw, in the order in which they apply.
type ufwConfig struct {
	rules           []ufwRule
	allowsByDefault bool
}

// ufwRule is one row of `ufw status verbose`.
type ufwRule struct{ to, action, from string }

var (
	ufwRulePattern = regexp.MustCompile(`(?m)^(\S.*?)\s+(ALLOW|LIMIT|DENY|REJECT) IN\s+([^#\n]*)`)
	// ufwNotePattern matches the notes in a row, such as (v6), (log) or the name of an application.
	ufwNotePattern = regexp.MustCompile(`\(.*\)`)
	ufwPortPattern = regexp.MustCompile(`^[\d,:]+(/tcp|/udp)?$`)
)

func readUFW(ctx context.Context, run CommandRunner) (Firewall, bool) {
	status, err := run(ctx, "ufw", "status", "verbose")
	if err != nil || !strings.Contains(status, "Status: active") {
		return nil, false
	}
	f := ufwConfig{allowsByDefault: strings.Contains(status, "allow (incoming)")}
	for _, m := range ufwRulePattern.FindAllStringSubmatch(status, -1) {
		f.rules = append(f.rules, ufwRule{to: m[1], action: m[2], from: m[3]})
	}
	return f, true
}

func (ufwConfig) Name() string { return "ufw" }

func (f ufwConfig) EvaluateConnection(from RemoteHost, port int) ConnectionResult {
	for _, r := range f.rules {
		switch {
		case !r.coversSource(from) || !r.coversDestination(from, port):
		case r.action == "ALLOW":
			return Open
		default: // LIMIT also counts as closed: it allows only six connections in 30 seconds.
			return Closed
		}
	}
	if f.allowsByDefault {
		return Open
	}
	return Closed
}

func (r ufwRule) coversSource(from RemoteHost) bool {
	words := strings.Fields(ufwNotePattern.ReplaceAllString(r.from, ""))
	if len(words) != 1 {
		return false // the rule requires a source port
	}
	source := strings.TrimSuffix(words[0], "/tcp")
	if source == "Anywhere" {
		return strings.Contains(r.from, "(v6)") == from.Address.Is6()
	}
	network, ok := parseNetwork(source)
	return ok && network.Contains(from.Address)
}

// coversDestination reports whether the rule applies to the given TCP port and to the interface on
// which the connection arrives. It assumes that a destination address in the rule is this node's
// address.
func (r ufwRule) coversDestination(from RemoteHost, port int) bool {
	to, device, hasDevice := strings.Cut(ufwNotePattern.ReplaceAllString(r.to, ""), " on ")
	if hasDevice && strings.TrimSpace(device) != from.Interface {
		return false
	}
	for word := range strings.FieldsSeq(to) {
		list := strings.TrimSuffix(word, "/tcp")
		if strings.HasSuffix(word, "/udp") || ufwPortPattern.MatchString(word) && !containsPort(list, port) {
			return false
		}
	}
	return true
}

// CommandsToOpenPorts returns a ufw command that inserts an allow rule at the top of the list, so
// that it precedes any deny rule.
func (ufwConfig) CommandsToOpenPorts(from RemoteHost, ports []int) [][]string {
	var list []string
	for _, port := range ports {
		list = append(list, strconv.Itoa(port))
	}
	return [][]string{{"ufw", "prepend", "allow", "proto", "tcp", "from", from.Address.String(), "to", "any", "port", strings.Join(list, ",")}}
}
