package web

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// languages are those that the pages speak; the first one is that of the templates.
var languages = []string{"en", "zh"}

// languageOf is what somebody chose, or else what their browser asks for.
func languageOf(r *http.Request) string {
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

// say puts a text of the pages into a language, and the values into it.
func say(language, text string, values ...any) string {
	if language == "zh" {
		if words, ok := chinese[text]; ok {
			text = words
		}
	}
	if len(values) == 0 {
		return text
	}
	return fmt.Sprintf(text, values...)
}

func templates() map[string]*template.Template {
	all := map[string]*template.Template{}
	for _, language := range languages {
		all[language] = template.Must(template.New("").Funcs(template.FuncMap{
			"t":      func(text string, values ...any) string { return say(language, text, values...) },
			"pair":   func(v *visit, node any) pair { return pair{v, node} },
			"title":  func(k cluster.RequestKind) string { return titles[k] },
			"gate":   func(mode string) string { return say(language, gateText(mode)) },
			"count":  func(n uint64) uint64 { return n },
			"moment": timeline.Moment,
			"long":   func(d time.Duration) string { return timeline.Duration(d) },
			"millis": func(m timeline.Millis) string { return timeline.Duration(m.D()) },
			"row":    func(r reasons.Row) reasons.Row { return inLanguage(r, language) },
		}).ParseFS(pages, "pages/*.html"))
	}
	return all
}

// titles are what can be done, as the buttons say it.
var titles = map[cluster.RequestKind]string{
	cluster.RequestSwitchover: "Move the write role", cluster.RequestFailover: "Take the role by force",
	cluster.RequestPause: "Pause", cluster.RequestResume: "End the pause", cluster.RequestMaintenance: "Maintenance",
	cluster.RequestMaintenanceEnd: "End the maintenance", cluster.RequestRejoin: "Bring it back",
}

// gates are the modes of a host's gate, in words.
var gates = map[reconcile.GateMode]string{
	reconcile.GateMissing: "there is none", reconcile.GateClosed: "closed", reconcile.GateOpenRead: "open for reading",
	reconcile.GateOpenLeased: "open for writing", reconcile.GateHeld: "lets nobody pass, and refuses nobody",
}

func gateText(mode string) string { return cmp.Or(gates[reconcile.GateMode(mode)], mode) }

// pair hands two things to a template.
type pair struct {
	Visit *visit
	Node  any
}

// inLanguage is what a condition means, in the reader's words.
func inLanguage(r reasons.Row, language string) reasons.Row { return r.In(language) }
