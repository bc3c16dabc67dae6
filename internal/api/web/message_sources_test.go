package web

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// messageSources has the code below internal/ that composes the messages on the pages: a directory, a
// file or "file:function".
var messageSources = []string{"core", "agent", "api", "platform/auth", "monitor/probe/classify.go", "config/reload.go",
	"db/datadir", "db/sqlbase/isolation.go", "db/binlog/txreport/collect.go", "db/binlog/txreport/table.go", "db/binlog/txreport/rows.go",
	"db/binlog/txreport/flashback.go", "db/binlog/txreport/summary.go", "db/binlog/txreport/txreport.go", "db/binlog/txreport/undoable.go",
	"endpoint/endpoint.go", "endpoint/multi.go", "endpoint/reconciler.go", "endpoint/state.go", "endpoint/value.go",
	"fleet/cluster.go", "fleet/monitor.go", "fleet/summary.go", "config/round_trip.go:AdviseForRoundTrip", "config/files.go:describeExpiry",
	"config/table_health.go:builtinChecks", "coord/store/compactor.go", "coord/store/embed/compare.go:describeHashMismatch",
	"coord/store/embed/disk.go:DescribeSlowWrite", "db/sqlbase/probes.go:diagnoseStuckWrite", "ops/serviceprobe", "platform/runcmd/command.go"}

// exemptSources has the parts of messageSources that need no translation: the beginning of a path, or
// "file:function", or "file:" for its variables and constants. They are grouped by the reason.
var exemptSources = []string{
	// Only the command line, the API or notifications show these texts.
	"core/convergence/", "core/decide/removal.go", "core/reconcile/dryrun.go", "core/reconcile/clients.go", "core/reconcile/step.go",
	"core/reconcile/service.go:DescriptionForCluster", "core/reconcile/service.go:whyNotHealthyStandby", "core/detect/limits.go",
	"core/flavor/support.go", "agent/notify/", "agent/membership/", "agent/recovery/inspect.go", "agent/recovery/journal.go",
	"agent/recovery/plan.go", "agent/recovery/recover.go", "agent/recovery/superseded.go", "agent/certificates/", "agent/restart.go",
	"agent/recovery/decision.go", "agent/recovery/supervise.go", "core/cluster/replica_health.go", "api/settled.go",
	"agent/settings/propose.go", "agent/settings/validate.go", "agent/settings/versions.go", "agent/http_server.go:unhealthyReason",
	"agent/clientconn/takeover.go", "agent/clientconn/pending_conns.go", "agent/clientconn/ledger.go:streamChanges",
	"agent/clientconn/ledger_copy.go:Snapshot", "agent/client_ledger.go", "agent/preheat/", "agent/errant/row_comparison.go", "api/public/", "api/client",
	"api/explain.go", "api/throttle.go", "api/sites.go", "api/round_trips.go", "api/status.go:Headline",
	"api/service.go:serviceHealthEvidence", "api/server/routes.go:Routes", "api/server/routes.go:routeNotFoundError", "api/server/certificates.go",
	"api/server/nodes.go", "api/server/recovery.go", "api/server/status.go",
	"api/server/routes.go:", "api/server/stream.go:parseWait", "api/server/stream.go:eventStreamStartSeq",
	"api/server/verification.go", "agent/verify/reasons.go", "agent/verify/verify.go", "agent/verify/view.go",
	// Only the log and the English text of a timeline show these texts.
	"agent/binlogfetch/receiver.go:runBackFill", "agent/binlogfetch/receiver.go:replicateFromStream", "agent/blockers.go", "agent/failure_timeline.go",
	"agent/netcheck/evaluate.go:describeLookupResult", "agent/netcheck/evaluate.go:describePingResult",
	"agent/netcheck/evaluate.go:formatMillis", "agent/recovery.go:skipSettingsIfLost",
	// These errors stop the agent at its start.
	"agent/host.go", "agent/link_key.go", "agent/endpointmgr/", "api/server/socket.go", "agent/channel.go:newReplicationChannelManager",
	"agent/host_service.go:initClientGate", "agent/state.go:loadPersistentState", "agent/store_client.go:dialExternalStore",
	"agent/store_client.go:watchLocalMember",
	// These are not messages, or the template function t translates them.
	"core/cluster/terms.go", "agent/failpoints.go", "api/web/progress.go", "api/web/templates.go",
	"agent/errant/rewind.go:fileIdentity", "api/outage.go:", "api/outage_advice.go:", "db/datadir/mount.go:createWorkDir",
	"config/table_health.go",
	// These errors describe corrupt data or a bug to a developer, and stay in English.
	"core/gtid/", "core/cluster/codec.go", "core/cluster/validate.go", "api/server/server.go:writeJSON",
	"api/web/history_pages.go:showHistoryEntry", "api/web/history_pages.go:serveTimelineSVG", "api/web/live.go", "api/web/web.go:render",
}

// exemptTexts has the string literals in messageSources that need no format of their own.
var exemptTexts = []string{
	// chineseMessages has the complete messages that these texts are part of.
	"% cannot keep up%: %. %", "% of %", "% rows so far", "% of about % rows", "%: %%, % % for %", "% %. Run on %: %",
	"; this is the % automatic failover within an hour: investigate the recurring cause",
	"a failover is already in progress (% at epoch %); --force decides it with the available promises%",
	"runs although % is the primary, and what it applies becomes errant transactions",
	"keeps this server from replicating from %; note its settings first", "%: baton rejoin % reclones it%",
	"commits do not wait although % must acknowledge%", "% of % VIPs are bound and active on the primary%",
	"%: % had % transactions still to apply%", "does not respond", "has returned and is fenced",
	"was recovered separately and is fenced now; compare the data before you readmit it",
	"runs an agent that is too old to be fenced: stop or upgrade it", "% % raises %", "not observed yet", "such failures",
	"the history has no %", "with force", "with slowed writers", "and drop the old data", "at %", "the settings",
	"initialize the temporary MySQL server for the clone with %: %%", "the temporary clone server has exited%", "% in %", "% on % within %",
	"the longest round trip between sites is %", "use %, and the defaults for the other timeouts",
	"%, but % allows only %, so the store can time out and cause needless failovers",
	"%, so the lease of % delays the replacement of a lost host by % more than necessary",
	// These are settings, texts of other programs, and labels that only the API returns.
	"durability.across_sites: strict", "durability.alone: wait", "invalid filename", "Can't init tc log",
	"the server is unreachable", "every commit", "clients that use %", "clients on such hosts",
}

// A new message needs a translation, or an entry in exemptSources if no page can show it.
func TestChineseMessages_CoverAllSourceTexts(t *testing.T) {
	var formats []string
	for _, m := range chineseMessages {
		formats = append(formats, normalizeVerbs(m.en))
	}
	checked, used := 0, map[string]bool{}
	for _, s := range mustReadSourceTexts(t) {
		if !isProse(s.text) {
			continue
		}
		if i := slices.IndexFunc(exemptSources, s.isIn); i >= 0 {
			used[exemptSources[i]] = true
			continue
		}
		checked++
		switch {
		case slices.Contains(formats, s.text) || isFragmentOf(formats, s.text):
		case slices.Contains(exemptTexts, s.text):
			used[s.text] = true
		default:
			t.Errorf("%s:%s: add a translation of %q to chineseMessages", s.file, s.function, s.text)
		}
	}
	for _, exempt := range slices.Concat(exemptSources, exemptTexts) {
		if !used[exempt] {
			t.Errorf("remove the unused exemption %q", exempt)
		}
	}
	if checked < 800 {
		t.Errorf("only %d texts were found", checked)
	}
}

// Each literal part of a format must consist of complete literal parts of texts in the source.
func TestChineseMessages_ExistInSource(t *testing.T) {
	phrases := map[string]bool{}
	for _, s := range mustReadSourceTexts(t) {
		for part := range strings.SplitSeq(s.text, "%") {
			phrases[strings.Join(messageWords(part), " ")] = true
		}
	}
	// These words come from a template, and from helper functions outside messageSources.
	for _, word := range []string{"If", "transactions", "statements", "rows", "tables", "nothing"} {
		phrases[word] = true
	}
	for _, m := range chineseMessages {
		for part := range strings.SplitSeq(normalizeVerbs(m.en), "%") {
			if !consistsOf(messageWords(part), phrases) {
				t.Errorf("%q: no message in the source contains %q", m.en, part)
			}
		}
	}
}

func messageWords(text string) []string { return wordPattern.FindAllString(text, -1) }

// consistsOf reports whether words is a sequence of phrases.
func consistsOf(words []string, phrases map[string]bool) bool {
	for n := len(words); n > 0; n-- {
		if phrases[strings.Join(words[:n], " ")] && consistsOf(words[n:], phrases) {
			return true
		}
	}
	return len(words) == 0
}

// isFragmentOf reports whether a text that is appended or prepended to another occurs in a format.
func isFragmentOf(formats []string, text string) bool {
	fragment := strings.Trim(text, " ,;")
	return fragment != text && slices.ContainsFunc(formats, func(f string) bool { return strings.Contains(f, fragment) })
}

var (
	wordPattern   = regexp.MustCompile(`[A-Za-z_]+`)
	anyFormatVerb = regexp.MustCompile(`%(\[\d\])?[+.\d]*[a-zA-Z]`)
	lowercaseWord = regexp.MustCompile(`(^| )[a-z]{2,}([ ,:]|$)`)
	codePrefix    = regexp.MustCompile(`^(SELECT |[A-Z]{3,} [A-Z@/%]|baton |--| --|[{<]|/\*|text/|event: |id: |default-src|Bearer )`)
)

// normalizeVerbs replaces each verb of a format with "%".
func normalizeVerbs(format string) string { return anyFormatVerb.ReplaceAllString(format, "%") }

// isProse reports whether a text is English, and not a name, SQL, a command, a route or markup.
func isProse(text string) bool {
	return strings.Contains(text, " ") && lowercaseWord.MatchString(text) && !codePrefix.MatchString(text)
}

// sourceText is a string literal or a concatenation, with "%" in place of each value.
type sourceText struct{ file, function, text string }

func (s sourceText) isIn(source string) bool {
	if file, function, ok := strings.Cut(source, ":"); ok {
		return s.file == file && s.function == function
	}
	return strings.HasPrefix(s.file, source)
}

func mustReadSourceTexts(t *testing.T) []sourceText {
	t.Helper()
	all, err := readSourceTexts()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var readSourceTexts = sync.OnceValues(func() (all []sourceText, err error) {
	const root = "../../"
	isNoSource := regexp.MustCompile(`_test\.go$|test/|api/web/(chinese|messages|labels|service_texts)`)
	for _, source := range messageSources {
		source, only, _ := strings.Cut(source, ":")
		err := filepath.WalkDir(root+source, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || isNoSource.MatchString(path) {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, declaration := range file.Decls {
				function := ""
				if f, ok := declaration.(*ast.FuncDecl); ok {
					function = f.Name.Name
				}
				if only != "" && function != only {
					continue
				}
				for _, text := range textsIn(declaration) {
					all = append(all, sourceText{strings.TrimPrefix(path, root), function, text})
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
})

// textsIn returns the texts in a syntax tree, except struct tags and log messages.
func textsIn(root ast.Node) (texts []string) {
	var flatten func(ast.Expr) string
	flatten = func(e ast.Expr) string {
		if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return flatten(sum.X) + flatten(sum.Y)
		}
		literal, ok := e.(*ast.BasicLit)
		if !ok {
			texts = append(texts, textsIn(e)...)
		} else if text, err := strconv.Unquote(literal.Value); err == nil {
			return text
		}
		return "%s"
	}
	ast.Inspect(root, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Field, *ast.ImportSpec:
			return false
		case *ast.CallExpr:
			method, ok := n.Fun.(*ast.SelectorExpr)
			return !ok || len(n.Args) == 0 || !slices.Contains([]string{"Debug", "Info", "Warn", "Error", "Log"}, strings.TrimSuffix(method.Sel.Name, "Context"))
		case *ast.BinaryExpr:
			if n.Op != token.ADD {
				return true
			}
		case *ast.BasicLit:
		default:
			return true
		}
		text := normalizeVerbs(flatten(node.(ast.Expr)))
		texts = append(texts, text)
		return false
	})
	return texts
}
