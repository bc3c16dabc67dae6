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

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
)

func isReplicationManager(text string) bool {
	return regexp.MustCompile(`(?im)^\s*(db-servers-(hosts|credential)|replication-credential|rpluser|prefmaster|failover-mode|monitoring-\w+|autorejoin[\w-]*)\s*=`).
		MatchString(text)
}

// oldNames are what replication-manager called some settings before.
var oldNames = map[string]string{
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

func readReplicationManager(d *draft, files []file) error {
	// [Default] counts where the cluster's own section is silent. Files of cluster.d have one each.
	defaults, clusters := tomlSection{}, map[string]tomlSection{}
	for _, f := range files {
		if err := readTOML(f, defaults, clusters); err != nil {
			return err
		}
	}

	name, err := d.chosen(clusters, defaults)
	if err != nil {
		return err
	}
	all := maps.Clone(defaults)
	for key, s := range clusters[name] {
		if old, twice := all[key]; twice {
			old.Became, old.Why = ByItself, fmt.Sprintf("[%s] says it anew", name)
			d.add(old)
		}
		all[key] = s
	}
	if d.cluster == "" {
		d.cluster = nameOf(name)
	}
	for _, other := range slices.Sorted(maps.Keys(clusters)) {
		if other != name {
			d.add(Setting{File: files[0].path, Name: "[" + other + "]", Became: NoEqual, Why: "it is another cluster: import it by itself, with --cluster " + other})
		}
	}

	order := slices.SortedFunc(maps.Values(all), func(a, b Setting) int {
		if a.File != b.File {
			return strings.Compare(a.File, b.File)
		}
		return a.Line - b.Line
	})
	for _, s := range order {
		said := s.Name
		if newer, old := oldNames[s.Name]; old {
			s.Name = newer
		}
		d.apply(repmanRules(func(key string) string { return all[key].Value }), s)
		d.settings[len(d.settings)-1].Name = said
	}
	return nil
}

// chosen is the section of the cluster that is meant.
func (d *draft) chosen(clusters map[string]tomlSection, defaults tomlSection) (string, error) {
	names := slices.Sorted(maps.Keys(clusters))
	for _, name := range names {
		if d.known.Cluster != "" && (strings.EqualFold(name, d.known.Cluster) || nameOf(name) == d.known.Cluster) {
			return name, nil
		}
	}
	if _, alone := defaults["db-servers-hosts"]; len(names) > 1 && !alone {
		return "", fmt.Errorf("the files have %d clusters: say --cluster with one of %s", len(names), strings.Join(names, ", "))
	}
	return strings.Join(names[:min(1, len(names))], ""), nil
}

var tomlKey = regexp.MustCompile(`^\s*"?([\w-]+)"?\s*=`)

// readTOML adds the sections of a file. What stands above the first is part of [Default].
func readTOML(f file, defaults tomlSection, clusters map[string]tomlSection) error {
	doc := map[string]any{}
	if err := toml.Unmarshal([]byte(f.text), &doc); err != nil {
		if bad := (*toml.DecodeError)(nil); errors.As(err, &bad) {
			line, _ := bad.Position()
			return fmt.Errorf("%s:%d: this is no TOML: %s", f.path, line, strings.TrimPrefix(bad.Error(), "toml: "))
		}
		return fmt.Errorf("%s: this is no TOML: %w", f.path, err)
	}

	lines, now := map[string]int{}, ""
	for i, line := range strings.Split(f.text, "\n") {
		if section := strings.TrimSpace(line); strings.HasPrefix(section, "[") {
			now = strings.ToLower(strings.Trim(strings.SplitN(section, "]", 2)[0], `[" `))
		} else if m := tomlKey.FindStringSubmatch(line); m != nil {
			lines[now+"."+strings.ToLower(m[1])] = i + 1
		}
	}
	put := func(into tomlSection, section, key string, v any) {
		key = strings.ToLower(key)
		s := Setting{File: f.path, Line: lines[strings.ToLower(section)+"."+key], Name: key}
		s.Value, s.list = written(v)
		name := key
		if newer, old := oldNames[key]; old {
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

// each calls f for the parts of a list that is separated by commas.
func each(text string, f func(string)) {
	for _, part := range strings.Split(text, ",") {
		if part = strings.TrimSpace(part); part != "" {
			f(part)
		}
	}
}

func repmanScript(event, when string) func(*draft, *Setting) {
	return func(d *draft, s *Setting) {
		if s.Value == "" {
			s.Became, s.Why = ByItself, "it names no script"
			return
		}
		h := hook{name: strings.TrimSuffix(event, "-script"), from: event, when: when, on: "new", limit: time.Minute}
		d.script(h, "replication-manager", event, s.Value)
		s.taken("hooks", h.name)
		s.Why = "it runs on the new primary's host, where the program must be"
	}
}

// proxySQL has Baton set the servers of ProxySQL.
func proxySQL(get func(string) string) func(*draft, *Setting) {
	return func(d *draft, s *Setting) {
		if !yes(s.Value) {
			s.Became, s.Why = ByItself, "it is off"
			return
		}
		port, admins := get("proxysql-admin-port"), []string(nil)
		if port == "" {
			port = "6032"
		}
		each(get("proxysql-servers"), func(server string) {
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
			d.secret("proxysql.password", password)
		}
		d.lists["endpoints"] = append(d.lists["endpoints"], text+", password_file: proxysql.password}}")
		s.taken("endpoints", "proxysql")
	}
}

func repmanRules(get func(string) string) []rule {
	return []rule{
		{names: "db-servers-hosts", take: func(d *draft, s *Setting) {
			each(s.Value, func(server string) { d.server(server) })
			s.taken("nodes", "")
		}},
		{names: "db-servers-prefered-master", take: func(d *draft, s *Setting) {
			prefer := 10
			each(s.Value, func(server string) { d.server(server).prefer = prefer; prefer-- })
			s.taken("nodes[].prefer", "")
		}},
		{names: "db-servers-ignored-hosts", take: func(d *draft, s *Setting) {
			each(s.Value, func(server string) { d.server(server).never = true })
			s.taken("nodes[].never", "")
		}},
		{names: "replication-credential", take: func(d *draft, s *Setting) {
			user, password := splitCredential(s.Value)
			d.replication(user, password)
			s.taken("server.replication.user", user)
			s.Why = "the password is for repl.password"
		}},
		{names: "failover-pre-script", take: repmanScript("failover-pre-script", "before: [promoting]")},
		{names: "failover-post-script", take: repmanScript("failover-post-script", "before: [steady]")},
		{names: "failover-time-limit", take: coolDown(time.Second)},
		{names: "switchover-wait-kill", take: func(d *draft, s *Setting) { d.duration(s, "timing.drain", time.Millisecond) }},
		{names: "autorejoin-flashback", take: func(d *draft, s *Setting) {
			if !yes(s.Value) {
				s.Became, s.Why = ByItself, "what nobody was told of is undone where the server can: rejoin.unacknowledged"
				return
			}
			if d.known.Flavor == config.MySQL {
				s.Became, s.Why = NoEqual, "MySQL cannot undo transactions"
				return
			}
			d.keys["rejoin.unacknowledged"] = "rewind"
			s.taken("rejoin.unacknowledged", "rewind")
		}},
		{names: "proxysql", take: proxySQL(get)},
		{names: "mail-to", take: func(d *draft, s *Setting) {
			var to []string
			each(s.Value, func(one string) { to = append(to, one) })
			d.mail(get("mail-smtp-addr"), get("mail-from"), to)
			s.taken("notify.targets", "mail")
			if get("mail-smtp-addr") == "" {
				s.Became, s.Key, s.Why = NoEqual, "", "no mail server is named: write it at notify.targets"
			}
		}},
		{names: "mail-from mail-smtp-addr", take: func(_ *draft, s *Setting) { s.taken("notify.targets", "mail") }},
		{names: "mail-*", fate: NoEqual, why: "see user, password_file and security at notify.targets"},
		{names: "proxysql-*", fate: ByItself, why: "it stands at the endpoint proxysql, if there is one"},

		{names: "db-servers-credential", fate: ByItself,
			why: "`baton setup` makes accounts with fewer privileges; drop this one after the move"},
		{names: "db-servers-tls* replication-use-ssl", fate: NoEqual, why: "see server.replication.tls"},
		{names: "db-servers-backup-hosts replication-delayed-*", fate: NoEqual, why: "write never: true at that node"},
		{names: "failover-mode", fate: ByItself, why: "Baton replaces a dead primary by itself; `baton pause` stops that"},
		{names: "failover-limit", fate: NoEqual, why: "automation.max_per_hour limits them, by the hour"},
		{names: "failover-falsepositive* failcount* failover-reset-time arbitration-*", fate: ByItself,
			why: "a failover needs a majority of the nodes, and none begins while a replica still receives from the primary"},
		{names: "failover-at-sync failover-restart-unsafe failover-max-slave-delay failover-check-delay-stat switchover-at-* switchover-max-slave-delay",
			fate: ByItself, why: "only a replica with all acknowledged transactions is promoted: durability"},
		{names: "switchover-*", fate: ByItself, why: "timing.drain is for how long open transactions may go on; timing.handoff calls a switch off"},
		{names: "failover-switch-to-prefered", fate: NoEqual, why: "Baton does not move the role back by itself: `baton switchover`"},
		{names: "failover-event-*", fate: NoEqual, why: "a hook can switch events on and off"},
		{names: "failover-*", fate: ByItself, why: "Baton sets the old and the new primary"},
		{names: "autorejoin-mysqldump autorejoin-physical-backup autorejoin-*backup* autorejoin-force* autorejoin-zfs*", fate: NoEqual,
			why: "`baton rejoin --reclone`, or rejoin.unacknowledged: reclone"},
		{names: "autorejoin-script", fate: NoEqual, why: "Baton has no such event"},
		{names: "autorejoin*", fate: ByItself, why: "an old primary comes back as a replica"},
		{names: "replication-multi-* replication-active-passive replication-multisource* replication-source-name replication-master-connection",
			fate: NoEqual, why: "with Baton all replicas follow one primary"},
		{names: "replication-* force-* check-*", fate: ByItself,
			why: "`baton setup` writes the server's option file, and `baton config check` finds what differs"},
		{names: "haproxy*", fate: NoEqual, why: "endpoints[].haproxy sets a running HAProxy over its socket (docs/endpoints/proxies.md)"},
		{names: "maxscale* shardproxy* mdbshardproxy* extproxy* sphinx* myproxy* proxyjanitor* proxy-* *janitor*", fate: NoEqual,
			why: "a proxy can follow the primary in other ways (docs/endpoints/proxies.md)"},
		{names: "registry-* consul*", fate: NoEqual, why: "endpoints[].consul writes JSON into a key, and dns.zone serves names"},
		{names: "alert-* monitoring-*-script *-script *-script-*", fate: NoEqual, why: "notify.targets has webhooks, chats and mail"},
		{names: "graphite*", fate: NoEqual, why: "Prometheus can ask every node: http.listen"},
		{names: "http-* api-* oauth* git-* cloud18*", fate: NoEqual,
			why: "http.listen has the web page and the API, and `baton token` says who may use them (docs/web-ui-and-api.md)"},
		{names: "backup-* scheduler-* prov-* opensvc-* kube-* slapos-* onpremise-* binlog-* sysbench-* test* optimize-* vault-* sst-*", fate: NoEqual,
			why: "Baton makes no backups, installs no servers and runs no jobs"},
		{names: "db-servers-* monitoring-* log-* verbose title include working-directory share-directory check-type daemon mariadb-*", fate: ByItself,
			why: "it is about how replication-manager itself works"},
	}
}
