package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config/generate"
)

func isOrchestrator(text string) bool {
	text = strings.TrimSpace(withoutComments(text))
	return strings.HasPrefix(text, "{") && regexp.MustCompile(
		`(?i)"(MySQL(Topology|Orchestrator)\w+|Recover\w+|\w+Processes|InstancePollSeconds|Raft\w+)"\s*:`).MatchString(text)
}

// withoutComments makes plain JSON of what people write: comments, and a comma after the last
// entry, become spaces.
func withoutComments(text string) string {
	out := []byte(text)
	blank := func(from, to int) {
		for i := from; i < to; i++ {
			if out[i] != '\n' {
				out[i] = ' '
			}
		}
	}
	end := func(from int, mark string) int {
		if i := strings.Index(text[from:], mark); i >= 0 {
			return from + i + len(mark)
		}
		return len(text)
	}

	comma := -1 // the last one, as long as nothing but spaces follows it
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			comma = -1
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case strings.HasPrefix(text[i:], "//") || c == '#':
			to := end(i, "\n")
			blank(i, to)
			i = to - 1
		case strings.HasPrefix(text[i:], "/*"):
			to := end(i, "*/")
			blank(i, to)
			i = to - 1
		case c == ',':
			comma = i
		case c == '}' || c == ']':
			if comma >= 0 {
				out[comma] = ' '
			}
			comma = -1
		case !strings.ContainsRune(" \t\n", rune(c)):
			comma = -1
		}
	}
	return string(out)
}

func readOrchestrator(d *draft, files []file) error {
	var all []Setting
	for _, f := range files { // a later file counts, as for orchestrator
		settings, err := jsonSettings(f)
		if err != nil {
			return err
		}
		all = append(all, settings...)
	}
	get := func(name string) (value string) {
		for _, s := range all {
			if s.Name == name {
				value = s.Value
			}
		}
		return value
	}
	for i, s := range all {
		again := func(other Setting) bool { return other.Name == s.Name }
		if later := slices.IndexFunc(all[i+1:], again); later >= 0 {
			other := all[i+1+later]
			s.Became, s.Why = ByItself, fmt.Sprintf("%s:%d says it anew", filepath.Base(other.File), other.Line)
			d.add(s)
		} else if strings.HasSuffix(s.Name, "Processes") {
			d.processes(s, cmp.Or(get("ProcessesShellCommand"), "bash"))
		} else {
			d.apply(orchestratorRules(get), s)
		}
	}
	return nil
}

// jsonSettings are the keys of the one object in a file, in their order.
func jsonSettings(f file) ([]Setting, error) {
	text := withoutComments(f.text)
	dec := json.NewDecoder(strings.NewReader(text))
	line := func() int { return 1 + strings.Count(text[:min(int(dec.InputOffset()), len(text))], "\n") }
	wrong := func(err error) error {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("it ends too early; a bracket or quote is not closed")
		}
		at := line()
		if bad := (*json.SyntaxError)(nil); errors.As(err, &bad) {
			at = 1 + strings.Count(text[:min(int(bad.Offset), len(text))], "\n")
		}
		return fmt.Errorf("%s:%d: this is no JSON: %w", f.path, at, err)
	}
	if t, err := dec.Token(); err != nil {
		return nil, wrong(err)
	} else if t != json.Delim('{') {
		return nil, wrong(errors.New("it does not begin with {"))
	}

	var all []Setting
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return nil, wrong(err)
		}
		s := Setting{File: f.path, Line: line(), Name: fmt.Sprint(name)}
		var v any
		if err := dec.Decode(&v); err != nil {
			return nil, wrong(err)
		}
		s.Value, s.list = written(v)
		all = append(all, s)
	}
	if _, err := dec.Token(); err != nil {
		return nil, wrong(err)
	}
	return all, nil
}

// written is a value as text, and its parts if it has several.
func written(v any) (string, []string) {
	switch v := v.(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	case []any:
		var all []string
		for _, one := range v {
			text, _ := written(one)
			all = append(all, text)
		}
		return strings.Join(all, "; "), all
	case map[string]any:
		b, _ := json.Marshal(v) // it was read from JSON, or from what is much the same
		return string(b), nil
	case float64:
		return strings.TrimSuffix(fmt.Sprintf("%f", v), ".000000"), nil
	}
	return fmt.Sprint(v), nil
}

// orchestratorLists are the lists of commands that have a moment in Baton.
var orchestratorLists = map[string]hook{
	"OnFailureDetectionProcesses": {when: "before: [promoting]", on: "new", limit: 10 * time.Minute},
	"PreFailoverProcesses":        {when: "before: [promoting]", on: "new", limit: 10 * time.Minute},
	"PostMasterFailoverProcesses": {when: "before: [steady]", on: "new", limit: 10 * time.Minute},
	"PostFailoverProcesses":       {when: "before: [steady]", on: "new", limit: 10 * time.Minute},
	"PreGracefulTakeoverProcesses": {when: "before: [handoff]", on: "old", limit: time.Minute,
		veto: true},
	"PostGracefulTakeoverProcesses": {when: "before: [steady]", on: "new", limit: 10 * time.Minute},
}

func (d *draft) processes(s Setting, shell string) {
	h, ok := orchestratorLists[s.Name]
	switch {
	case len(s.list) == 0:
		s.Became, s.Why = ByItself, "it names no command"
	case !ok:
		s.Became, s.Why = NoEqual, "Baton has no such event; notify.targets are told when something is out of order"
	default:
		h.name, h.from = dashed(strings.TrimSuffix(s.Name, "Processes")), s.Name
		var words []string
		if shell != "bash" {
			words = []string{"--shell", shell}
		}
		d.script(h, "orchestrator", s.Name, append(words, s.list...)...)
		s.taken("hooks", h.name)
		s.Why = "it runs on the new primary's host, where the programs must be"
		switch {
		case h.veto:
			s.Why = "it runs on the old primary's host, where the programs must be; if it fails, there is no switch"
		case s.Name == "PreFailoverProcesses":
			s.Why += "; no failover waits for it, and it cannot refuse one"
		}
	}
	d.add(s)
}

var capital = regexp.MustCompile(`([a-z])([A-Z])`)

// dashed makes pre-failover of PreFailover.
func dashed(name string) string { return strings.ToLower(capital.ReplaceAllString(name, "$1-$2")) }

// promotionIgnored keeps hosts from being promoted.
func promotionIgnored(d *draft, s *Setting) {
	for _, text := range s.list {
		p, err := regexp.Compile(text)
		if err != nil {
			s.Became, s.Why = NoEqual, fmt.Sprintf("%q is no regular expression: write never: true at the nodes that are meant", text)
			return
		}
		d.never = append(d.never, p)
	}
	s.taken("nodes[].never", "")
}

func automaticFailover(_ *draft, s *Setting) {
	if len(s.list) == 0 {
		s.Why = "it is empty, so that only people began failovers. Baton does by itself; `baton pause` stops that"
	}
}

// consulKey has Baton write what orchestrator wrote into Consul, below a prefix.
func consulKey(d *draft, s *Setting, prefix string) {
	if s.Value == "" {
		s.Became, s.Why = ByItself, "there is none"
		return
	}
	server := s.Value
	if !strings.Contains(server, "://") {
		server = "http://" + server
	}
	if u, err := url.Parse(server); err != nil || u.Host == "" {
		s.Became, s.Why = NoEqual, "it is no address of a Consul"
		return
	}
	prefix = cmp.Or(strings.Trim(prefix, "/"), "mysql/master")
	name := cmp.Or(d.clusterName(), place)
	d.lists["endpoints"] = append(d.lists["endpoints"], fmt.Sprintf(
		"{name: consul, webhook: {url: %s, method: PUT, body: '{{.Primary.HostPort}}', expect: 'true'}}",
		generate.Quote(strings.TrimSuffix(server, "/")+"/v1/kv/"+prefix+"/"+name)))
	s.taken("endpoints", "consul")
	s.Why = "the key " + prefix + "/" + name + " gets the primary's address and port; hostname, port, ipv4 and ipv6 below it are not written"
}

func sitePattern(d *draft, s *Setting) {
	p, err := regexp.Compile(s.Value)
	if s.Value == "" || err != nil || p.NumSubexp() != 1 {
		s.Became, s.Why = NoEqual, "write site: at every node"
		return
	}
	d.sites = p
	s.taken("nodes[].site", "")
}

func seeds(d *draft, s *Setting) {
	for _, server := range s.list {
		d.server(server)
	}
	s.taken("nodes", "")
}

func portOfAll(d *draft, s *Setting) {
	if s.Value != "" && s.Value != "3306" {
		d.keys["server.port"] = s.Value
	}
	s.taken("server.port", s.Value)
}

func coolDown(unit time.Duration) func(*draft, *Setting) {
	return func(d *draft, s *Setting) { d.duration(s, "automation.cool_down", unit) }
}

func orchestratorRules(get func(string) string) []rule {
	return []rule{
		{names: "DiscoverySeeds", take: seeds},
		{names: "DefaultInstancePort", take: portOfAll},
		{names: "RecoveryPeriodBlockSeconds", take: coolDown(time.Second)},
		{names: "RecoveryPeriodBlockMinutes", take: coolDown(time.Minute)},
		{names: "PromotionIgnoreHostnameFilters", take: promotionIgnored},
		{names: "DataCenterPattern", take: sitePattern},
		{names: "ConsulAddress", take: func(d *draft, s *Setting) { consulKey(d, s, get("KVClusterMasterPrefix")) }},
		{names: "KVClusterMasterPrefix", fate: ByItself, why: "it is part of the key for ConsulAddress"},
		{names: "RecoverMasterClusterFilters", fate: ByItself, why: "Baton replaces a dead primary by itself", take: automaticFailover},
		{names: "ProcessesShellCommand", fate: ByItself, why: "the hooks name it where it is not bash"},

		{names: "MySQLTopologyUser MySQLTopologyPassword MySQLTopologyCredentialsConfigFile", fate: ByItself,
			why: "`baton setup` makes accounts with fewer privileges; drop this one after the move"},
		{names: "MySQLTopology*SSL* MySQLTopologyUse*TLS TLSCacheTTLFactor", fate: ByItself,
			why: "the agent asks its own server over the unix socket; for replication see server.replication.tls"},
		{names: "MySQLOrchestrator* BackendDB SQLite* Skip*DatabaseUpdate PanicIfDifferentDatabaseDeploy", fate: ByItself,
			why: "there is no backend database: the agents share an embedded store"},
		{names: "Raft* DefaultRaftPort ExpectFailureAnalysisConcensus", fate: ByItself,
			why: "the agents agree among themselves, on the ports store.peer_port and peer.port"},
		{names: "PseudoGTID* AutoPseudoGTID DetectPseudoGTIDQuery BinlogEventsChunkSize SkipBinlogEventsContaining", fate: NoEqual,
			why: "Baton needs GTIDs (docs/install.md)"},
		{names: "RecoverIntermediateMasterClusterFilters CoMasterRecoveryMustPromoteOtherCoMaster", fate: NoEqual,
			why: "with Baton all replicas follow the primary: there are no intermediate and no two masters"},
		{names: "PreventCross* DetectDataCenterQuery DetectRegionQuery RegionPattern", fate: NoEqual,
			why: "write site: at every node: the primary's own site is preferred, and never: true forbids a promotion"},
		{names: "DetectPromotionRuleQuery CandidateInstanceExpireMinutes", fate: NoEqual,
			why: "write prefer: or never: at the nodes"},
		{names: "DetectClusterAliasQuery DetectClusterDomainQuery DetectInstanceAliasQuery ClusterNameToAlias", fate: NoEqual,
			why: "cluster: and nodes[].name are the names; scripts get no domain"},
		{names: "*SemiSync*", fate: ByItself, why: "Baton sets semi-synchronous replication: durability"},
		{names: "*SQLThreadNotUpToDate FailMasterPromotionOnLagMinutes", fate: ByItself,
			why: "a new primary serves only once it has applied all that it received"},
		{names: "ApplyMySQLPromotionAfterMasterFailover MasterFailover* Detach* PostponeSlave* PostponeReplica*", fate: ByItself,
			why: "Baton sets the new primary and all replicas, and the old one when it comes back"},
		{names: "RemoteSSH*", fate: ByItself, why: "the agent on the old primary's host hands over what nobody received: durability.back_fill"},
		{names: "RecoveryIgnoreHostnameFilters RecoveryPollSeconds FailureDetectionPeriodBlockMinutes InstancePollSeconds MySQL*Timeout* InstanceBulk*",
			fate: ByItself, why: "profile: sets how often and how patiently the nodes look at each other"},
		{names: "SlaveLagQuery ReplicationLagQuery ReasonableReplicationLagSeconds ReasonableMaintenance*", fate: ByItself,
			why: "Baton measures how far replicas are behind; readers.max_lag judges it"},
		{names: "Listen* HTTP* Auth* OAuth* PowerAuth* AccessToken* UseSSL UseMutualTLS SSL* Status* URLPrefix ReadOnly WebMessage StaticPath RemoveTextFromHostnameDisplay MaxOutdatedKeysToShow ProblemIgnore*",
			fate: NoEqual, why: "http.listen has the web page and the API, and `baton token` says who may use them (docs/web-ui-and-api.md)"},
		{names: "Graphite*", fate: NoEqual, why: "Prometheus can ask every node: http.listen"},
		{names: "*Agent* StaleSeed* Seed*", fate: NoEqual, why: "`baton rejoin --reclone` copies data to a server"},
		{names: "Zk*", fate: NoEqual, why: "endpoints[].zookeeper writes JSON into a node of ZooKeeper"},
		{names: "Consul* KV*", fate: NoEqual, why: "write it at endpoints[].webhook, or use endpoints[].consul"},
		{names: "Audit* Debug EnableSyslog", fate: ByItself, why: "the log goes to the journal, and `baton history` tells of every switch"},
		{names: "Discover* Instance* Unseen* Snapshot* *Resolve* SkipMaxScaleCheck BufferInstanceWrites OSCIgnore* VerifyReplicationFilters SupportFuzzy* ReduceReplication* DetectPhysical* PhysicalEnvironmentPattern SkipBinlogServer*",
			fate: ByItself, why: "the members of the cluster stand in nodes:, and nothing is searched for"},
	}
}
