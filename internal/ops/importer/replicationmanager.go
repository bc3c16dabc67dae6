package importer

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/flavor"
)

func isReplicationManager(text string) bool {
	return regexp.MustCompile(`(?im)^\s*(db-servers-(hosts|credential)|replication-credential|rpluser|prefmaster|failover-mode|monitoring-\w+|autorejoin[\w-]*)\s*=`).
		MatchString(text)
}

// repmanLegacyNames maps former setting names of replication-manager to their current names.
var repmanLegacyNames = map[string]string{
	"hosts": "db-servers-hosts", "user": "db-servers-credential", "rpluser": "replication-credential",
	"prefmaster": "db-servers-prefered-master", "ignore-servers": "db-servers-ignored-hosts",
	"wait-kill": "switchover-wait-kill", "pre-failover-script": "failover-pre-script",
	"post-failover-script": "failover-post-script", "readonly": "failover-readonly-state",
	"multimaster": "replication-multi-master", "multi-tier-slave": "replication-multi-tier-slave",
	"logfile": "log-file", "connect-timeout": "db-servers-connect-timeout", "interactive": "failover-mode",
	"rejoin-script": "autorejoin-script", "maxscale-host": "maxscale-servers", "api-user": "api-credentials",
	"proxysql-host": "proxysql-servers",
}

// tomlSection holds the settings of one section.
type tomlSection map[string]Setting

func readReplicationManager(d *configDraft, files []inputFile) error {
	// The settings of the [Default] section apply unless the cluster's own section overrides them.
	// Each file in cluster.d has one cluster section.
	defaults, clusters := tomlSection{}, map[string]tomlSection{}
	for _, f := range files {
		if err := readTOML(f, defaults, clusters); err != nil {
			return err
		}
	}

	name, err := d.selectClusterSection(clusters, defaults)
	if err != nil {
		return err
	}
	all := maps.Clone(defaults)
	for key, s := range clusters[name] {
		if old, twice := all[key]; twice {
			old.Outcome, old.Why = BuiltIn, fmt.Sprintf("overridden by [%s]", name)
			d.recordSetting(old)
		}
		all[key] = s
	}
	if d.cluster == "" {
		d.cluster = deriveName(name)
	}
	for _, other := range slices.Sorted(maps.Keys(clusters)) {
		if other != name {
			d.recordSetting(Setting{File: files[0].path, Name: "[" + other + "]", Outcome: NoEquivalent, Why: "it is another cluster: import it separately, with --cluster " + other})
		}
	}

	order := slices.SortedFunc(maps.Values(all), func(a, b Setting) int {
		if a.File != b.File {
			return strings.Compare(a.File, b.File)
		}
		return a.Line - b.Line
	})
	for _, s := range order {
		originalName := s.Name
		if newer, old := repmanLegacyNames[s.Name]; old {
			s.Name = newer
		}
		d.applyRules(repmanRules(func(key string) string { return all[key].Value }), s)
		d.settings[len(d.settings)-1].Name = originalName
	}
	return nil
}

// selectClusterSection returns the name of the section for the cluster to import.
func (d *configDraft) selectClusterSection(clusters map[string]tomlSection, defaults tomlSection) (string, error) {
	names := slices.Sorted(maps.Keys(clusters))
	for _, name := range names {
		if d.flagValues.Cluster != "" && (strings.EqualFold(name, d.flagValues.Cluster) || deriveName(name) == d.flagValues.Cluster) {
			return name, nil
		}
	}
	if _, alone := defaults["db-servers-hosts"]; len(names) > 1 && !alone {
		return "", fmt.Errorf("the files contain %d clusters: pass --cluster with one of %s", len(names), strings.Join(names, ", "))
	}
	return strings.Join(names[:min(1, len(names))], ""), nil
}

var tomlKeyPattern = regexp.MustCompile(`^\s*"?([\w-]+)"?\s*=`)

// readTOML adds the sections of a file to defaults and clusters. Keys before the first section
// belong to [Default].
func readTOML(f inputFile, defaults tomlSection, clusters map[string]tomlSection) error {
	doc := map[string]any{}
	if err := toml.Unmarshal([]byte(f.text), &doc); err != nil {
		if bad := (*toml.DecodeError)(nil); errors.As(err, &bad) {
			line, _ := bad.Position()
			return fmt.Errorf("%s:%d: invalid TOML: %s", f.path, line, strings.TrimPrefix(bad.Error(), "toml: "))
		}
		return fmt.Errorf("%s: invalid TOML: %w", f.path, err)
	}

	lines, currentSection := map[string]int{}, ""
	for i, line := range strings.Split(f.text, "\n") {
		if section := strings.TrimSpace(line); strings.HasPrefix(section, "[") {
			currentSection = strings.ToLower(strings.Trim(strings.SplitN(section, "]", 2)[0], `[" `))
		} else if m := tomlKeyPattern.FindStringSubmatch(line); m != nil {
			lines[currentSection+"."+strings.ToLower(m[1])] = i + 1
		}
	}
	put := func(into tomlSection, section, key string, v any) {
		key = strings.ToLower(key)
		s := Setting{File: f.path, Line: lines[strings.ToLower(section)+"."+key], Name: key}
		s.Value, s.list = formatValue(v)
		name := key
		if newer, old := repmanLegacyNames[key]; old {
			name = newer
		}
		into[name] = s
	}
	for key, v := range doc {
		section, isSection := v.(map[string]any)
		if !isSection {
			put(defaults, "", key, v)
			continue
		}
		into := defaults
		if !strings.EqualFold(key, "default") {
			if clusters[key] == nil {
				clusters[key] = tomlSection{}
			}
			into = clusters[key]
		}
		for name, v := range section {
			put(into, key, name, v)
		}
	}
	return nil
}

// forEachCSV calls f for each non-empty element of a comma-separated list.
func forEachCSV(text string, f func(string)) {
	for _, part := range strings.Split(text, ",") {
		if part = strings.TrimSpace(part); part != "" {
			f(part)
		}
	}
}

func importRepmanScript(event, when string) func(*configDraft, *Setting) {
	return func(d *configDraft, s *Setting) {
		if s.Value == "" {
			s.Outcome, s.Why = BuiltIn, "no script is configured"
			return
		}
		h := hook{name: strings.TrimSuffix(event, "-script"), sourceSetting: event, phaseEntry: when, runsOn: "new", timeout: time.Minute}
		d.addScriptHook(h, "replication-manager", event, s.Value)
		s.markImported("hooks", h.name)
		s.Why = "it runs on the new primary's host, where the program must be installed"
	}
}

// importProxySQL returns a rule action that adds a ProxySQL endpoint.
func importProxySQL(get func(string) string) func(*configDraft, *Setting) {
	return func(d *configDraft, s *Setting) {
		if !isTruthy(s.Value) {
			s.Outcome, s.Why = BuiltIn, "it is disabled"
			return
		}
		port, admins := get("proxysql-admin-port"), []string(nil)
		if port == "" {
			port = "6032"
		}
		forEachCSV(get("proxysql-servers"), func(server string) {
			host, _ := splitPort(server)
			admins = append(admins, generate.Quote(host+":"+port))
		})
		if len(admins) == 0 {
			admins = []string{generate.Quote("127.0.0.1:" + port)}
		}
		text := fmt.Sprintf("{name: proxysql, proxysql: {admins: [%s]", strings.Join(admins, ", "))
		for _, key := range [][2]string{{"proxysql-user", "user"}, {"proxysql-writer-hostgroup", "writer_hostgroup"},
			{"proxysql-reader-hostgroup", "reader_hostgroup"}} {
			if v := get(key[0]); v != "" {
				text += ", " + key[1] + ": " + generate.Quote(v)
			}
		}
		if get("proxysql-user") == "" {
			text += ", user: admin"
		}
		if password := get("proxysql-password"); password != "" {
			d.addSecret("proxysql.password", password)
		}
		d.lists["endpoints"] = append(d.lists["endpoints"], text+", password_file: proxysql.password}}")
		s.markImported("endpoints", "proxysql")
	}
}

func repmanRules(get func(string) string) []rule {
	return []rule{
		{names: "db-servers-hosts", action: func(d *configDraft, s *Setting) {
			forEachCSV(s.Value, func(server string) { d.nodeForServer(server) })
			s.markImported("nodes", "")
		}},
		{names: "db-servers-prefered-master", action: func(d *configDraft, s *Setting) {
			prefer := 10
			forEachCSV(s.Value, func(server string) { d.nodeForServer(server).preference = prefer; prefer-- })
			s.markImported("nodes[].prefer", "")
		}},
		{names: "db-servers-ignored-hosts", action: func(d *configDraft, s *Setting) {
			forEachCSV(s.Value, func(server string) { d.nodeForServer(server).neverPromote = true })
			s.markImported("nodes[].never", "")
		}},
		{names: "replication-credential", action: func(d *configDraft, s *Setting) {
			user, password := splitCredential(s.Value)
			d.setReplicationAccount(user, password)
			s.markImported("server.replication.user", user)
			s.Why = "the password is written to repl.password"
		}},
		{names: "failover-pre-script", action: importRepmanScript("failover-pre-script", "before: [promoting]")},
		{names: "failover-post-script", action: importRepmanScript("failover-post-script", "before: [steady]")},
		{names: "failover-time-limit", action: importCoolDown(time.Second)},
		{names: "switchover-wait-kill", action: func(d *configDraft, s *Setting) { d.importDuration(s, "timing.drain", time.Millisecond) }},
		{names: "autorejoin-flashback", action: func(d *configDraft, s *Setting) {
			if !isTruthy(s.Value) {
				s.Outcome, s.Why = BuiltIn, "unacknowledged transactions are rewound if the server supports it: rejoin.unacknowledged"
				return
			}
			if d.flagValues.Flavor == flavor.MySQL {
				s.Outcome, s.Why = NoEquivalent, "rewind is not supported on MySQL"
				return
			}
			d.keys["rejoin.unacknowledged"] = "rewind"
			s.markImported("rejoin.unacknowledged", "rewind")
		}},
		{names: "proxysql", action: importProxySQL(get)},
		{names: "mail-to", action: func(d *configDraft, s *Setting) {
			var to []string
			forEachCSV(s.Value, func(one string) { to = append(to, one) })
			d.addMailTarget(get("mail-smtp-addr"), get("mail-from"), to)
			s.markImported("notify.targets", "mail")
			if get("mail-smtp-addr") == "" {
				s.Outcome, s.Key, s.Why = NoEquivalent, "", "no mail server is configured: add one in notify.targets"
			}
		}},
		{names: "mail-from mail-smtp-addr", action: func(_ *configDraft, s *Setting) { s.markImported("notify.targets", "mail") }},
		{names: "mail-*", outcome: NoEquivalent, why: "see user, password_file and security at notify.targets"},
		{names: "proxysql-*", outcome: BuiltIn, why: "it is part of the proxysql endpoint, if there is one"},

		{names: "db-servers-credential", outcome: BuiltIn,
			why: "`baton setup` creates accounts with fewer privileges; drop this one after the migration"},
		{names: "db-servers-tls* replication-use-ssl", outcome: NoEquivalent, why: "see server.replication.tls"},
		{names: "db-servers-backup-hosts replication-delayed-*", outcome: NoEquivalent, why: "set never: true on that node"},
		{names: "failover-mode", outcome: BuiltIn, why: "Baton fails over automatically; `baton pause` disables that"},
		{names: "failover-limit", outcome: NoEquivalent, why: "automation.max_per_hour limits the failovers per hour"},
		{names: "failover-falsepositive* failcount* failover-reset-time arbitration-*", outcome: BuiltIn,
			why: "a failover needs a quorum of the nodes, and does not start while a replica still receives from the primary"},
		{names: "failover-at-sync failover-restart-unsafe failover-max-slave-delay failover-check-delay-stat switchover-at-* switchover-max-slave-delay",
			outcome: BuiltIn, why: "only a replica with all acknowledged transactions is promoted: durability"},
		{names: "switchover-*", outcome: BuiltIn, why: "timing.drain limits the wait for open transactions; timing.handoff limits the whole switchover"},
		{names: "failover-switch-to-prefered", outcome: NoEquivalent, why: "Baton does not fail back automatically: use `baton switchover`"},
		{names: "failover-event-*", outcome: NoEquivalent, why: "a hook can enable and disable events"},
		{names: "failover-*", outcome: BuiltIn, why: "Baton configures the old and the new primary"},
		{names: "autorejoin-mysqldump autorejoin-physical-backup autorejoin-*backup* autorejoin-force* autorejoin-zfs*", outcome: NoEquivalent,
			why: "`baton rejoin --reclone`, or rejoin.unacknowledged: reclone"},
		{names: "autorejoin-script", outcome: NoEquivalent, why: "Baton has no such event"},
		{names: "autorejoin*", outcome: BuiltIn, why: "an old primary rejoins as a replica"},
		{names: "replication-multi-* replication-active-passive replication-multisource* replication-source-name replication-master-connection",
			outcome: NoEquivalent, why: "with Baton all replicas replicate from one primary"},
		{names: "replication-* force-* check-*", outcome: BuiltIn,
			why: "`baton setup` writes the server's option file, and `baton config check` reports differences"},
		{names: "haproxy*", outcome: NoEquivalent, why: "endpoints[].haproxy updates a running HAProxy through its socket (docs/endpoints/proxies.md)"},
		{names: "maxscale* shardproxy* mdbshardproxy* extproxy* sphinx* myproxy* proxyjanitor* proxy-* *janitor*", outcome: NoEquivalent,
			why: "a proxy can be pointed to the primary in other ways (docs/endpoints/proxies.md)"},
		{names: "registry-* consul*", outcome: NoEquivalent, why: "endpoints[].consul writes JSON into a key, and dns.zone serves names"},
		{names: "alert-* monitoring-*-script *-script *-script-*", outcome: NoEquivalent, why: "notify.targets supports webhooks, chat services and email"},
		{names: "graphite*", outcome: NoEquivalent, why: "Prometheus can scrape every node: http.listen"},
		{names: "http-* api-* oauth* git-* cloud18*", outcome: NoEquivalent,
			why: "http.listen serves the web UI and the API, and `baton token` controls access to them (docs/web-ui-and-api.md)"},
		{names: "backup-* scheduler-* prov-* opensvc-* kube-* slapos-* onpremise-* binlog-* sysbench-* test* optimize-* vault-* sst-*", outcome: NoEquivalent,
			why: "Baton does not take backups, install servers or run jobs"},
		{names: "db-servers-* monitoring-* log-* verbose title include working-directory share-directory check-type daemon mariadb-*", outcome: BuiltIn,
			why: "it configures replication-manager itself"},
	}
}
