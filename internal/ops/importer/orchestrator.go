package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config/generate"
)

func isOrchestratorConfig(text string) bool {
	text = strings.TrimSpace(stripJSONComments(text))
	return strings.HasPrefix(text, "{") && regexp.MustCompile(
		`(?i)"(MySQL(Topology|Orchestrator)\w+|Recover\w+|\w+Processes|InstancePollSeconds|Raft\w+)"\s*:`).MatchString(text)
}

// stripJSONComments converts hand-written JSON to strict JSON by replacing comments and trailing
// commas with spaces.
func stripJSONComments(text string) string {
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

	comma := -1 // index of the last comma if only white space has followed it, else -1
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

func readOrchestrator(d *configDraft, files []inputFile) error {
	var all []Setting
	for _, f := range files { // a later file overrides an earlier one, as in orchestrator
		settings, err := parseJSONSettings(f)
		if err != nil {
			return err
		}
		d.requireUniqueKeys(settings)
		all = append(all, settings...)
	}
	get := func(name string) (value string) {
		for _, s := range all {
			if strings.EqualFold(s.Name, name) {
				value = s.Value
			}
		}
		return value
	}
	for i, s := range all {
		again := func(other Setting) bool { return strings.EqualFold(other.Name, s.Name) }
		if later := slices.IndexFunc(all[i+1:], again); later >= 0 {
			s.Outcome, s.Why = BuiltIn, "overridden by "+all[i+1+later].Location()
			d.recordSetting(s)
		} else if strings.HasSuffix(s.Name, "Processes") {
			d.importOrchestratorHooks(s, cmp.Or(get("ProcessesShellCommand"), "bash"))
		} else {
			d.applyRules(orchestratorRules(get), s)
		}
		last := &d.settings[len(d.settings)-1]
		last.IsDefault = (last.Outcome == BuiltIn || last.Outcome == NoEquivalent) && !last.isPolicyChange && hasOrchestratorDefault(s)
	}
	if !slices.ContainsFunc(all, func(s Setting) bool { return strings.EqualFold(s.Name, "RecoverMasterClusterFilters") }) {
		d.reportMissingAutoFailoverSetting(files[0], "RecoverMasterClusterFilters")
	}
	return nil
}

// parseJSONSettings returns the keys of the file's top-level object, in file order.
func parseJSONSettings(f inputFile) ([]Setting, error) {
	text := stripJSONComments(f.text)
	dec := json.NewDecoder(strings.NewReader(text))
	line := func() int { return 1 + strings.Count(text[:min(int(dec.InputOffset()), len(text))], "\n") }
	wrap := func(err error) error {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("the file ends too early; a bracket or quote is not closed")
		}
		at := line()
		if bad := (*json.SyntaxError)(nil); errors.As(err, &bad) {
			at = 1 + strings.Count(text[:min(int(bad.Offset), len(text))], "\n")
		}
		return fmt.Errorf("%s:%d: invalid JSON: %w", f.path, at, err)
	}
	if t, err := dec.Token(); err != nil {
		return nil, wrap(err)
	} else if t != json.Delim('{') {
		return nil, wrap(errors.New("the file does not begin with {"))
	}

	var all []Setting
	for { // Decoder.More would report a truncated file as a syntax error
		name, err := dec.Token()
		if err != nil {
			return nil, wrap(err)
		}
		if name == json.Delim('}') {
			return all, nil
		}
		s := Setting{File: f.path, Line: line(), Name: fmt.Sprint(name)}
		var v any
		if err := dec.Decode(&v); err != nil {
			return nil, wrap(err)
		}
		s.Value, s.list = formatValue(v)
		all = append(all, s)
	}
}

// formatValue returns a value as text. For a list, it also returns the elements.
func formatValue(v any) (string, []string) {
	switch v := v.(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	case []any:
		var all []string
		for _, one := range v {
			text, _ := formatValue(one)
			all = append(all, text)
		}
		return strings.Join(all, "; "), all
	case map[string]any:
		b, _ := json.Marshal(v) // cannot fail, because the value was parsed from JSON or TOML
		return string(b), nil
	case float64:
		return strings.TrimSuffix(fmt.Sprintf("%f", v), ".000000"), nil
	}
	return fmt.Sprint(v), nil
}

// orchestratorHooks maps orchestrator's command lists to the equivalent Baton hooks.
var orchestratorHooks = map[string]hook{
	"OnFailureDetectionProcesses": {phaseEntry: "before: [promoting]", runsOn: "new", timeout: 10 * time.Minute},
	"PreFailoverProcesses":        {phaseEntry: "before: [promoting]", runsOn: "new", timeout: 10 * time.Minute},
	"PostMasterFailoverProcesses": {phaseEntry: "before: [steady]", runsOn: "new", timeout: 10 * time.Minute},
	"PostFailoverProcesses":       {phaseEntry: "before: [steady]", runsOn: "new", timeout: 10 * time.Minute},
	"PreGracefulTakeoverProcesses": {phaseEntry: "before: [handoff]", runsOn: "old", timeout: time.Minute,
		veto: true},
	"PostGracefulTakeoverProcesses": {phaseEntry: "before: [steady]", runsOn: "new", timeout: 10 * time.Minute},
}

func (d *configDraft) importOrchestratorHooks(s Setting, shell string) {
	h, ok := orchestratorHooks[s.Name]
	switch {
	case len(s.list) == 0:
		s.Outcome, s.Why = BuiltIn, "no command is configured"
	case !ok:
		s.Outcome, s.Why = NoEquivalent, "Baton has no such event; notify.targets are notified about problems"
	default:
		h.name, h.sourceSetting = kebabCase(strings.TrimSuffix(s.Name, "Processes")), s.Name
		var words []string
		if shell != "bash" {
			words = []string{"--shell", shell}
		}
		d.addScriptHook(h, "orchestrator", s.Name, append(words, s.list...)...)
		s.markImported("hooks", h.name)
		s.Why = "it runs on the new primary's host, where the programs must be installed"
		switch {
		case h.veto:
			s.Why = "it runs on the old primary's host, where the programs must be installed; if it fails, the switchover is canceled"
		case s.Name == "PreFailoverProcesses":
			s.Why += "; a failover does not wait for it, and it cannot veto one"
		}
	}
	d.recordSetting(s)
}

var camelBoundaryPattern = regexp.MustCompile(`([a-z])([A-Z])`)

// kebabCase converts a name such as PreFailover to pre-failover.
func kebabCase(name string) string {
	return strings.ToLower(camelBoundaryPattern.ReplaceAllString(name, "$1-$2"))
}

// importNeverPromoteFilters imports the patterns for hosts that must never be promoted.
func importNeverPromoteFilters(d *configDraft, s *Setting) {
	if len(s.list) == 0 {
		s.Outcome, s.Why = BuiltIn, "it is empty"
		return
	}
	for _, text := range s.list {
		p, err := regexp.Compile(text)
		if err != nil {
			d.reportDroppedRestriction(s, fmt.Sprintf("%q is not a valid regular expression", text))
			return
		}
		d.neverPromotePatterns = append(d.neverPromotePatterns, p)
	}
	s.markImported("nodes[].never", "")
}

// checkAutoRecoveryFilters checks whether RecoverMasterClusterFilters enabled automatic failover for
// this cluster, and reports a policy change if no filter matches the cluster name. The result is
// uncertain: a filter may also match the primary's host name, which the files do not contain.
func checkAutoRecoveryFilters(d *configDraft, s *Setting) {
	matchesCluster := func(filter string) bool {
		if alias, ok := strings.CutPrefix(filter, "alias="); ok {
			return alias == d.clusterName()
		}
		matches, _ := regexp.MatchString(strings.TrimPrefix(filter, "alias~="), d.clusterName())
		return filter == "*" || filter == ".+" || matches && filter != ""
	}
	if len(s.list) == 0 {
		d.reportChangeToAutomaticFailover(s, "it is empty, so automatic failover was off")
	} else if !slices.ContainsFunc(s.list, matchesCluster) {
		d.reportChangeToAutomaticFailover(s, "no filter matches the cluster's name, so automatic failover may have been off")
	}
}

// newPolicyChangeAction returns a rule action for a failover restriction that Baton cannot import.
// The action reports a policy change if the setting is enabled.
func newPolicyChangeAction(change, advice string) func(*configDraft, *Setting) {
	return func(d *configDraft, s *Setting) {
		if s.Outcome, s.Why = BuiltIn, "it is disabled or empty"; !isFalseOrEmpty(s.Value) {
			d.reportPolicyChange(s, "automation", change, advice)
		}
	}
}

// restrictFailoverToSite imports PreventCrossDataCenterMasterFailover, which needs the sites of all
// nodes.
func (d *configDraft) restrictFailoverToSite() {
	for i := range d.settings {
		s := &d.settings[i]
		switch {
		case s.Outcome != Imported || s.Key != "automation.manual_sites":
		case len(d.nodes) == 0 || slices.ContainsFunc(d.dataNodes(), func(n *node) bool { return n.site == "" }):
			d.reportPolicyChange(s, "automation.manual_sites", "failovers stayed within a data centre, but the nodes have no sites, so Baton may promote any of them",
				"To keep the restriction, pass --data NAME=ADDRESS@SITE for every node")
		default:
			d.keys[s.Key] = quoteList(d.sites())
		}
	}
}

func importCrossDataCenterBan(d *configDraft, s *Setting) {
	s.Outcome, s.Why = BuiltIn, "it is disabled"
	if isOn, _ := d.parseBoolean(s, "automation.manual_sites"); isOn {
		s.markImported("automation.manual_sites", "")
		s.Why = "only an operator can move the primary role to another site"
	}
}

// importConsulKey adds an endpoint that writes the Consul key that orchestrator wrote.
func importConsulKey(d *configDraft, s *Setting, get func(string) string) {
	if s.Value == "" {
		s.Outcome, s.Why = BuiltIn, "it is not set"
		return
	}
	server := strings.TrimSpace(s.Value)
	if !strings.Contains(server, "://") {
		server = cmp.Or(strings.ToLower(strings.TrimSpace(get("ConsulScheme"))), "http") + "://" + server
	}
	if u, err := url.Parse(server); err != nil || u.Host == "" {
		d.rejectValue(s, "endpoints", "an address of Consul")
		return
	}
	prefix := cmp.Or(strings.Trim(get("KVClusterMasterPrefix"), "/"), "mysql/master")
	name := cmp.Or(d.clusterName(), Placeholder)
	authentication := ""
	if token := get("ConsulAclToken"); token != "" {
		d.importSecret("endpoints", "consul.password", "ConsulAclToken", token)
		authentication = ", headers: ['X-Consul-Token: {{secret}}'], secret_file: consul.password, sign: false"
	}
	d.lists["endpoints"] = append(d.lists["endpoints"], fmt.Sprintf(
		"{name: consul, webhook: {url: %s, method: PUT, body: '{{.Primary.HostPort}}', expect: 'true'%s}}",
		generate.QuoteYAML(strings.TrimSuffix(server, "/")+"/v1/kv/"+prefix+"/"+name), authentication))
	s.markImported("endpoints", "consul")
	s.Why = "the key " + prefix + "/" + name + " gets the primary's address and port; hostname, port, ipv4 and ipv6 below it are not written"
}

func importSitePattern(d *configDraft, s *Setting) {
	p, err := regexp.Compile(s.Value)
	if s.Value == "" || err != nil || p.NumSubexp() != 1 {
		s.Outcome, s.Why = NoEquivalent, "set site: on every node"
		return
	}
	d.sitePattern = p
	s.markImported("nodes[].site", "")
}

func importDiscoverySeeds(d *configDraft, s *Setting) {
	for _, server := range s.list {
		d.findOrAddNodeByHostPort(server)
	}
	s.markImported("nodes", "")
}

func importDefaultPort(d *configDraft, s *Setting) {
	switch _, err := strconv.ParseUint(s.Value, 10, 16); {
	case s.Value == "" || s.Value == "3306":
		s.markImported("server.port", s.Value)
	case err != nil:
		d.rejectValueAndSetPlaceholder(s, "server.port", "a port")
	default:
		d.setKey(s, "server.port", s.Value)
	}
}

func newCoolDownImportAction(unit time.Duration) func(*configDraft, *Setting) {
	return func(d *configDraft, s *Setting) {
		const key = "automation.cool_down"
		if d.importDuration(s, key, unit); s.Outcome == Imported {
			d.reportPolicyChange(s, key, "no failover was allowed so soon after another one, but Baton always replaces a primary that accepts no writes",
				"As "+key+", the value delays only the replacement of a degraded primary")
		}
	}
}

func orchestratorRules(get func(string) string) []importRule {
	return []importRule{
		{names: "DiscoverySeeds", action: importDiscoverySeeds},
		{names: "DefaultInstancePort", action: importDefaultPort},
		{names: "RecoveryPeriodBlockSeconds", action: newCoolDownImportAction(time.Second)},
		{names: "RecoveryPeriodBlockMinutes", outcome: BuiltIn, action: func(d *configDraft, s *Setting) {
			if isFalseOrEmpty(get("RecoveryPeriodBlockSeconds")) {
				newCoolDownImportAction(time.Minute)(d, s)
			} else {
				s.Why = "overridden by RecoveryPeriodBlockSeconds"
			}
		}},
		{names: "PromotionIgnoreHostnameFilters", action: importNeverPromoteFilters},
		{names: "DataCenterPattern", action: importSitePattern},
		{names: "ConsulAddress", action: func(d *configDraft, s *Setting) { importConsulKey(d, s, get) }},
		{names: "ConsulScheme ConsulAclToken", outcome: BuiltIn, why: "it has no effect without ConsulAddress", action: func(_ *configDraft, s *Setting) {
			if get("ConsulAddress") != "" && s.Value != "" {
				s.markImported("endpoints", "consul")
				s.Why = ""
			}
		}},
		{names: "KVClusterMasterPrefix", outcome: BuiltIn, why: "it is part of the key for ConsulAddress"},
		{names: "RecoverMasterClusterFilters", outcome: BuiltIn, why: "Baton fails over automatically", action: checkAutoRecoveryFilters},
		{names: "RecoveryIgnoreHostnameFilters", action: newPolicyChangeAction("orchestrator ignored failures of the matching hosts, but Baton replaces any failed primary",
			"Set never: true on a node that must not become primary")},
		{names: "PreventCrossDataCenterMasterFailover", action: importCrossDataCenterBan},
		{names: "PreventCrossRegionMasterFailover", action: newPolicyChangeAction("failovers stayed within a region, but Baton may promote any node",
			"To keep the restriction, give the nodes sites and list the remote ones in automation.manual_sites")},
		{names: "FailMasterPromotionOnLagMinutes", action: newPolicyChangeAction("a lagging replica was not promoted, but Baton promotes it after it has applied its backlog",
			"Set never: true on a node that must not become primary")},
		{names: "ProcessesShellCommand", outcome: BuiltIn, why: "the hooks specify the shell if it is not bash"},

		{names: "MySQLTopologyUser MySQLTopologyPassword MySQLTopologyCredentialsConfigFile", outcome: BuiltIn, why: adminAccountAdvice},
		{names: "MySQLTopology*SSL* MySQLTopologyUse*TLS TLSCacheTTLFactor", outcome: BuiltIn,
			why: "the agent connects to its own server over the Unix socket; for replication see server.replication.tls"},
		{names: "MySQLOrchestrator* BackendDB SQLite* Skip*DatabaseUpdate PanicIfDifferentDatabaseDeploy", outcome: BuiltIn,
			why: "there is no backend database: the agents share an embedded store"},
		{names: "Raft* DefaultRaftPort ExpectFailureAnalysisConcensus", outcome: BuiltIn,
			why: "the agents reach consensus themselves, on the ports store.peer_port and peer.port"},
		{names: "PseudoGTID* AutoPseudoGTID DetectPseudoGTIDQuery BinlogEventsChunkSize SkipBinlogEventsContaining", outcome: NoEquivalent,
			why: "Baton needs GTIDs (docs/start/migration.md#enable-gtids-on-mysql)"},
		{names: "RecoverIntermediateMasterClusterFilters CoMasterRecoveryMustPromoteOtherCoMaster", outcome: NoEquivalent,
			why: "a replica with nodes[].follows replicates from the primary while its source is down; there are no co-masters"},
		{names: "DetectDataCenterQuery DetectRegionQuery RegionPattern", outcome: NoEquivalent,
			why: "set site: on every node: the primary's own site is preferred, and never: true forbids a promotion"},
		{names: "DetectPromotionRuleQuery", action: reportUnconvertedRestriction},
		{names: "CandidateInstanceExpireMinutes", outcome: NoEquivalent,
			why: "set prefer: or never: on the nodes"},
		{names: "DetectClusterAliasQuery DetectClusterDomainQuery DetectInstanceAliasQuery ClusterNameToAlias", outcome: NoEquivalent,
			why: "names come from cluster: and nodes[].name; no domain is passed to scripts"},
		{names: "*SemiSync*", outcome: BuiltIn, why: "Baton configures semi-synchronous replication: see durability"},
		{names: "*SQLThreadNotUpToDate", outcome: BuiltIn,
			why: "a new primary serves clients only after it has applied all received transactions"},
		{names: "ApplyMySQLPromotionAfterMasterFailover MasterFailover* Detach* PostponeSlave* PostponeReplica*", outcome: BuiltIn,
			why: "Baton configures the new primary, all replicas, and the old primary when it returns"},
		{names: "RemoteSSH*", outcome: BuiltIn, why: "the agent on the old primary's host supplies the transactions that no replica received: durability.back_fill"},
		{names: "RecoveryPollSeconds FailureDetectionPeriodBlockMinutes InstancePollSeconds MySQL*Timeout* InstanceBulk*",
			outcome: BuiltIn, why: "profile: sets the intervals and timeouts of the health checks"},
		{names: "SlaveLagQuery ReplicationLagQuery ReasonableReplicationLagSeconds ReasonableMaintenance*", outcome: BuiltIn,
			why: "Baton measures the replication lag itself; readers.max_lag sets the limit"},
		{names: "*MaxPoolConnections *MaxAllowedPacket Databaseless* ActiveNode* Maintenance* ReadLongRunning* BufferBinlogEvents SlaveStartPost* " +
			"RemoveTextFromHostnameDisplay MaxOutdatedKeysToShow HttpTimeoutSeconds", outcome: BuiltIn,
			why: "it configures orchestrator itself"},
		{names: "Listen* HTTP* Auth* OAuth* PowerAuth* AccessToken* UseSSL UseMutualTLS SSL* Status* URLPrefix ReadOnly WebMessage StaticPath ProblemIgnore*",
			outcome: NoEquivalent, why: "http.listen serves the web UI and the API, and `baton token` controls access to them (docs/operate/web-ui-and-api.md)"},
		{names: "Graphite*", outcome: NoEquivalent, why: "Prometheus can scrape every node: http.listen"},
		{names: "*Agent* StaleSeed* Seed*", outcome: BuiltIn, why: "it configures orchestrator-agent, which Baton does not use"},
		{names: "UseSuperReadOnly RecoverNonWriteableMaster", outcome: BuiltIn, why: "Baton keeps the replicas read-only and the primary writable"},
		{names: "Zk*", outcome: NoEquivalent, why: "endpoints[].zookeeper writes JSON to a ZooKeeper node"},
		{names: "Consul* KV*", outcome: NoEquivalent, why: "configure it in endpoints[].webhook, or use endpoints[].consul"},
		{names: "Audit* Debug EnableSyslog", outcome: BuiltIn, why: "the log goes to the journal, and `baton history` lists every failover and switchover"},
		{names: "Discover* Instance* Unseen* Snapshot* *Resolve* SkipMaxScaleCheck BufferInstanceWrites OSCIgnore* VerifyReplicationFilters SupportFuzzy* ReduceReplication* DetectPhysical* PhysicalEnvironmentPattern SkipBinlogServer*",
			outcome: BuiltIn, why: "the cluster's members are listed in nodes:, so there is no discovery"},
	}
}
