package importer

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

func isMySync(text string) bool {
	return regexp.MustCompile(`(?m)^(zookeeper|semi_sync|failover_delay|resetupfile|emergefile|dcs_wait_timeout)\s*:`).MatchString(text) &&
		regexp.MustCompile(`(?m)^mysql\s*:`).MatchString(text)
}

func readMySync(d *draft, files []file) error {
	d.keys["server.flavor"] = "mysql" // it knows nothing else
	for _, f := range files {
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(f.text), &doc); err != nil {
			return fmt.Errorf("%s: this is no YAML: %s; indent with spaces, and not with tabs", f.path,
				strings.TrimPrefix(err.Error(), "yaml: "))
		}
		if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
			return fmt.Errorf("%s: the file holds no keys", f.path)
		}
		d.yaml(f, "", doc.Content[0])
	}
	return nil
}

// yaml follows the rules for every key of a mapping, and of those in it.
func (d *draft) yaml(f file, above string, n *yaml.Node) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		for value.Kind == yaml.AliasNode {
			value = value.Alias
		}
		if value.Kind == yaml.MappingNode {
			d.yaml(f, above+name.Value+".", value)
			continue
		}
		s := Setting{File: f.path, Line: name.Line, Name: above + name.Value, Value: value.Value}
		for _, one := range value.Content {
			s.list = append(s.list, one.Value)
		}
		if len(s.list) > 0 {
			s.Value = strings.Join(s.list, "; ")
		}
		d.apply(mySyncRules(), s)
	}
}

// sets writes a value of the old file at a key.
func sets(key string) func(*draft, *Setting) {
	return func(d *draft, s *Setting) {
		if s.Value == "" {
			s.Became, s.Why = ByItself, "it is empty"
			return
		}
		d.keys[key] = s.Value
		s.taken(key, s.Value)
	}
}

// goDuration writes a time with its unit, as Go's programs read it.
func goDuration(key string) func(*draft, *Setting) {
	return func(d *draft, s *Setting) {
		t, err := time.ParseDuration(s.Value)
		if err != nil || t <= 0 {
			s.Became, s.Why = ByItself, "Baton has its default for "+key
			return
		}
		d.keys[key] = short(t)
		s.taken(key, short(t))
	}
}

func semiSync(d *draft, s *Setting) {
	mode := "async"
	if yes(s.Value) {
		mode = "lossless"
	}
	d.keys["durability.mode"] = mode
	s.taken("durability.mode", mode)
}

func mySyncRules() []rule {
	return []rule{
		{names: "hostname", take: func(d *draft, s *Setting) { d.at(s.Value); s.taken("nodes", "") }},
		{names: "mysql.port", take: portOfAll},
		{names: "mysql.replication_user", take: func(d *draft, s *Setting) {
			d.replication(s.Value, "")
			s.taken("server.replication.user", s.Value)
		}},
		{names: "mysql.replication_password", take: func(d *draft, s *Setting) {
			d.replication("", s.Value)
			s.taken("server.replication.password_file", "repl.password")
		}},
		{names: "mysql.data_dir", take: sets("server.datadir")},
		{names: "semi_sync", take: semiSync},
		{names: "rpl_semi_sync_master_wait_for_slave_count", take: sets("durability.acks")},
		{names: "failover_cooldown", take: goDuration("automation.cool_down")},
		{names: "loglevel", take: func(d *draft, s *Setting) {
			s.Value = strings.ToLower(s.Value)
			sets("log.level")(d, s)
		}},
		{names: "critical_disk_usage", take: func(d *draft, s *Setting) {
			whole, _, _ := strings.Cut(s.Value, ".")
			d.keys["health.disk.above"] = whole
			s.taken("health.disk.above", whole)
			s.Why = "people are told; the primary stays writable"
		}},
		{names: "zookeeper.namespace", take: func(d *draft, s *Setting) {
			if d.cluster == "" {
				d.cluster = nameOf(path.Base(s.Value))
			}
			s.taken("cluster", d.cluster)
		}},
		{names: "failover", fate: ByItself, why: "Baton replaces a dead primary by itself; `baton pause` stops that"},

		{names: "mysql.user mysql.password", fate: ByItself,
			why: "`baton setup` makes accounts with fewer privileges; drop this one after the move"},
		{names: "mysql.*ssl_ca", fate: NoEqual, why: "see server.replication.tls and server.replication.ca"},
		{names: "mysql.external* external_*", fate: NoEqual, why: "Baton leads one cluster; a channel from elsewhere is not followed to a new primary"},
		{names: "zookeeper.* dcs_*", fate: ByItself, why: "there is no ZooKeeper: the agents share an embedded store"},
		{names: "mysql.* replication_*", fate: ByItself, why: "Baton sets replication"},
		{names: "semi_sync_enable_lag disable_semi_sync*", fate: ByItself, why: "who acknowledges is in the record that the nodes share: durability"},
		{names: "async*", fate: NoEqual, why: "durability.mode: async lets a failover lose the newest transactions"},
		{names: "commands.* queries.* exclude_users", fate: NoEqual, why: "Baton's statements and commands cannot be changed; see server.start and server.stop"},
		{names: "offline_mode* stream_from* max_acceptable_lag priority_choice*", fate: ByItself,
			why: "readers.max_lag says which replicas get readers; among equals prefer: decides"},
		{names: "resetup*", fate: NoEqual, why: "`baton rejoin --reclone`, or rejoin.unacknowledged: reclone"},
		{names: "not_critical_disk_usage keep_super* test_* dev_mode repl_mon* optim* relay_log_* show_only* manager_* force_switchover switchover_* master_first*", fate: NoEqual,
			why: "Baton has nothing like it"},
		{names: "log lockfile emergefile info_file* maintenancefile", fate: ByItself, why: "the log goes to the journal, and `baton status` tells the state"},
		{names: "*delay *timeout *interval disable_set_readonly*", fate: ByItself, why: "profile: sets how often and how patiently the nodes look at each other"},
	}
}
