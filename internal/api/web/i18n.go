package web

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// languages are the supported UI languages. The templates are written in the first one.
var languages = []string{"en", "zh"}

// requestLanguage returns the language that the user selected, or else the browser's preferred
// language.
func requestLanguage(r *http.Request) string {
	if c, err := r.Cookie("baton-language"); err == nil && c.Value == "zh" {
		return "zh"
	} else if err == nil {
		return "en"
	}
	first, _, _ := strings.Cut(r.Header.Get("Accept-Language"), ",")
	if strings.HasPrefix(strings.ToLower(strings.TrimSpace(first)), "zh") {
		return "zh"
	}
	return "en"
}

// translate translates a UI text and formats it with the given values.
func translate(language, text string, values ...any) string {
	if language == "zh" {
		if words, ok := chineseTexts[text]; ok {
			text = words
		}
	}
	if len(values) == 0 {
		return text
	}
	return fmt.Sprintf(text, values...)
}

func parseTemplates() map[string]*template.Template {
	all := map[string]*template.Template{}
	for _, language := range languages {
		all[language] = template.Must(template.New("").Funcs(templateFuncs(language)).ParseFS(pageFS, "pages/*.html"))
	}
	return all
}

// templateFuncs returns the functions that the templates of one language can call.
func templateFuncs(language string) template.FuncMap {
	return template.FuncMap{
		"t":         func(text string, values ...any) string { return translate(language, text, values...) },
		"nodeData":  func(v *pageContext, node api.NodeStatus) nodeTemplateData { return nodeTemplateData{v, node} },
		"title":     func(k cluster.RequestKind) string { return operationTitles[k] },
		"gate":      func(mode string) string { return translate(language, firewallGateText(mode)) },
		"scenario":  api.DescribeScenario,
		"deref":     func(n uint64) uint64 { return n }, // the template engine dereferences the argument
		"timestamp": timeline.FormatTimestamp,
		"duration":  timeline.FormatDuration,
		"millis":    func(m timeline.Millis) string { return timeline.FormatDuration(m.Duration()) },
		"localize":  func(e reasons.Entry) reasons.Entry { return e.Localize(language) },
	}
}

// operationTitles are the button labels of the operations.
var operationTitles = map[cluster.RequestKind]string{
	cluster.RequestSwitchover: "Switchover", cluster.RequestFailover: "Failover",
	cluster.RequestPause: "Pause", cluster.RequestResume: "Resume", cluster.RequestMaintenance: "Maintenance",
	cluster.RequestMaintenanceEnd: "End maintenance", cluster.RequestRejoin: "Rejoin",
}

// firewallGateTexts describes each mode of a host's firewall gate.
var firewallGateTexts = map[reconcile.GateMode]string{
	reconcile.GateMissing: "not installed", reconcile.GateClosed: "closed", reconcile.GateOpenRead: "open for reading",
	reconcile.GateOpenLeased: "open for writing", reconcile.GateClientsPaused: "holding connections without refusing them",
}

func firewallGateText(mode string) string {
	return cmp.Or(firewallGateTexts[reconcile.GateMode(mode)], mode)
}

// nodeTemplateData passes the page context and one node to a template.
type nodeTemplateData struct {
	Context *pageContext
	Node    api.NodeStatus
}
