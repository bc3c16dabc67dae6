package importer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

var mhaSection = regexp.MustCompile(`(?im)^\s*\[\s*server(\s+default|[^\s\]]+)\s*\]`)

func isMHA(text string) bool { return mhaSection.MatchString(text) }

// section is one of an INI file.
type section struct {
	name     string
	settings []Setting
}

// sections reads an INI file. Comments are lines that begin with # or ;, and what follows
// a ; between spaces.
func sections(f file) ([]section, error) {
	var all []section
	for i, line := range strings.Split(f.text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.ContainsAny(line[:1], "#;") {
			continue
		}
		if line[0] == '[' {
			name, _, closed := strings.Cut(line[1:], "]")
			if !closed {
				return nil, fmt.Errorf("%s:%d: the bracket is not closed", f.path, i+1)
			}
			all = append(all, section{name: strings.ToLower(strings.Join(strings.Fields(name), " "))})
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if !ok || len(all) == 0 {
			return nil, fmt.Errorf("%s:%d: write NAME=VALUE, below [server default] or [server1]", f.path, i+1)
		}
		value, _, _ = strings.Cut(value, " ; ")
		last := &all[len(all)-1]
		last.settings = append(last.settings, Setting{File: f.path, Line: i + 1,
			Name: strings.ToLower(strings.TrimSpace(name)), Value: unquoted(value)})
	}
	return all, nil
}

// unquoted takes the quotes off that some put around a value.
func unquoted(text string) string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && strings.ContainsAny(text[:1], `'"`) && text[0] == text[len(text)-1] {
		return text[1 : len(text)-1]
	}
	return text
}

func readMHA(d *draft, files []file) error {
	// What stands in masterha_default.cnf counts where the application's own file is silent.
	var defaults, own []section
	for _, f := range files {
		found, err := sections(f)
		if err != nil {
			return err
		}
		servers := false
		for _, s := range found {
			servers = servers || s.name != "server default"
		}
		if !servers {
			defaults = append(defaults, found...)
			continue
		}
		own = append(own, found...)
		if d.cluster == "" {
			d.cluster = nameOf(base(f.path))
		}
	}

	all := map[string]Setting{}
	var order []string
	for _, s := range append(defaults, own...) {
		if s.name != "server default" {
			continue
		}
		for _, one := range s.settings {
			if old, twice := all[one.Name]; twice {
				old.Became, old.Why = ByItself, fmt.Sprintf("%s:%d says it anew", filepath.Base(one.File), one.Line)
				d.add(old)
			} else {
				order = append(order, one.Name)
			}
			all[one.Name] = one
		}
	}
	common := func(name string) string { return all[name].Value }
	for _, name := range order {
		if s := all[name]; strings.HasSuffix(name, "_script") {
			d.mhaScript(s, common)
		} else {
			d.apply(mhaRules(), s)
		}
	}
	d.replication(common("repl_user"), common("repl_password"))

	for _, s := range own {
		if s.name != "server default" {
			d.mhaServer(s)
		}
	}
	return nil
}

// mhaServer reads [server1] and the like.
func (d *draft) mhaServer(s section) {
	get := func(name string) string {
		for _, one := range s.settings {
			if one.Name == name {
				return one.Value
			}
		}
		return ""
	}
	if !strings.HasPrefix(s.name, "server") {
		for _, one := range s.settings {
			one.Name, one.Became = s.name+"."+one.Name, NoEqual
			one.Why = "Baton uses no binlog servers: durability says how many replicas have a commit"
			d.add(one)
		}
		return
	}

	host := get("hostname")
	n := d.server(host + portOf(get("port")))
	if ip := get("ip"); ip != "" {
		n.ip = addressOf(ip)
	}
	for _, one := range s.settings {
		name := one.Name
		one.Name = s.name + "." + name
		switch name {
		case "hostname", "ip", "port":
			one.taken("nodes", "")
		case "candidate_master":
			if yes(one.Value) {
				n.prefer = 10
			}
			one.taken("nodes[].prefer", "")
		case "no_master":
			n.never = yes(one.Value)
			one.taken("nodes[].never", "")
		default:
			d.apply(append(mhaServerRules(), mhaRules()...), Setting{File: one.File, Line: one.Line, Name: name, Value: one.Value})
			last := &d.settings[len(d.settings)-1]
			last.Name = one.Name
			continue
		}
		d.add(one)
	}
}

func mhaServerRules() []rule {
	return []rule{
		{names: "*_script repl_* user password", fate: NoEqual, why: "Baton has one for all nodes, that of [server default]"},
	}
}

func mhaRules() []rule {
	return []rule{
		{names: "repl_user", take: func(_ *draft, s *Setting) { s.taken("server.replication.user", s.Value) }},
		{names: "repl_password", take: func(_ *draft, s *Setting) { s.taken("server.replication.password_file", "repl.password") }},
		{names: "port", take: portOfAll},
		{names: "user password", fate: ByItself,
			why: "`baton setup` makes accounts with fewer privileges; only scripts that log in to servers get this one"},
		{names: "ssh_user ssh_*", fate: ByItself, why: "Baton needs no ssh; scripts get the user"},
		{names: "ping_interval ping_type", fate: ByItself, why: "profile: sets how often and how patiently the nodes look at each other"},
		{names: "master_binlog_dir master_pid_file remote_workdir handle_raw_binlog disable_log_bin", fate: ByItself,
			why: "the agent beside the server knows its logs, and hands over what nobody received: durability.back_fill"},
		{names: "manager_workdir manager_log log_level", fate: ByItself,
			why: "there is no manager: every node can decide. The log goes to the journal"},
		{names: "check_repl_delay latest_priority", fate: ByItself,
			why: "a replica with all acknowledged transactions is promoted; among equals prefer: decides"},
		{names: "check_repl_filter", fate: ByItself, why: "`baton config check` looks for filters"},
		{names: "ignore_fail skip_init_ssh_check skip_reset_slave node_label", fate: ByItself, why: "no failover waits for a replica that is down"},
		{names: "multi_tier_slave", fate: NoEqual, why: "with Baton all replicas follow the primary"},
	}
}

func (d *draft) mhaScript(s Setting, common func(string) string) {
	h := hook{name: strings.ReplaceAll(strings.TrimSuffix(s.Name, "_script"), "_", "-"), from: s.Name, on: "new", limit: time.Minute}
	var words []string
	switch s.Name {
	case "master_ip_failover_script", "master_ip_online_change_script":
		h.when = "before: [promoting, steady]"
		s.Why = "it runs on the new primary's host. If it moves an address, better have Baton do that: --address ADDRESS@INTERFACE"
		if common("password") != "" {
			words = []string{"--user", common("user"), "--password-file", "/etc/baton/mha.password"}
			if common("user") == "" {
				words[1] = "root"
			}
			d.secret("mha.password", common("password"))
		}
	case "report_script":
		h.when = "before: [steady]"
		s.Why = "it runs on the new primary's host; notify.targets can tell people, too"
	case "shutdown_script":
		h.when = "before: [promoting]"
		h.off = "Baton keeps clients from the old primary without it, and its host has a vote that is lost when it is off"
		s.Why = "it is written as a comment: " + h.off
	default:
		s.Became, s.Why = NoEqual, "several nodes must agree before a failover"
		if s.Name == "init_conf_load_script" {
			s.Why = "run it, and write what it prints into the file before the import"
		}
		d.add(s)
		return
	}
	if s.Value == "" {
		s.Became, s.Why = ByItself, "it names no script"
		d.add(s)
		return
	}
	if user := common("ssh_user"); user != "" && s.Name != "report_script" {
		words = append(words, "--ssh-user", user)
	}
	if port := common("ssh_port"); port != "" && s.Name != "report_script" {
		words = append(words, "--ssh-port", port)
	}
	d.script(h, "mha", s.Name, append(words, s.Value)...)
	s.taken("hooks", h.name)
	d.add(s)
}
