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

// translate returns a UI text in the given language.
func translate(language, text string) string {
	if words, ok := chineseTexts[text]; ok && language == "zh" {
		return words
	}
	return text
}

// wording selects the texts of a page: the language, and either the database or the service
// terminology.
type wording struct {
	Language string
	Service  bool
}

// format returns a UI text in the selected language and terminology, formatted with the given
// values.
func (w wording) format(text string, values ...any) string {
	if w.Service {
		text = translateForService(w.Language, text)
	} else {
		text = translate(w.Language, text)
	}
	if len(values) == 0 {
		return text
	}
	return fmt.Sprintf(text, values...)
}

func parseTemplates() map[wording]*template.Template {
	all := map[wording]*template.Template{}
	for _, language := range languages {
		for _, w := range []wording{{language, false}, {language, true}} {
			all[w] = template.Must(template.New("").Funcs(templateFuncs(w)).ParseFS(pageFS, "pages/*.html"))
		}
	}
	return all
}

// templateFuncs returns the template functions for one combination of language and terminology.
func templateFuncs(w wording) template.FuncMap {
	return template.FuncMap{
		"t":         w.format,
		"nodeData":  func(v *pageContext, node api.NodeStatus) nodeTemplateData { return nodeTemplateData{v, node} },
		"title":     func(k cluster.RequestKind) string { return operationTitles[k] },
		"gate":      func(mode string) string { return w.format(firewallGateText(mode)) },
		"deref":     func(n uint64) uint64 { return n }, // the template engine dereferences the argument
		"timestamp": timeline.FormatTimestamp,
		"duration":  timeline.FormatDuration,
		"millis":    func(m timeline.Millis) string { return timeline.FormatDuration(m.Duration()) },
		"localize":  func(e reasons.Entry) reasons.Entry { return reasons.Describe(e.Reason, w.Service, w.Language) },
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
