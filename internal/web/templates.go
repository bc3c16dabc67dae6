package web

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config/installed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/redact"
)

// parseTemplates returns the templates for each combination of language and terminology. addCluster
// adds the --cluster flag to the commands in a text. Each set is parsed on its first use, so that the
// start of an agent does not wait for it.
func parseTemplates(addCluster func(string) string) map[pageLocale]func() *template.Template {
	all := map[pageLocale]func() *template.Template{}
	for _, language := range languages {
		for _, w := range []pageLocale{{language, false}, {language, true}} {
			all[w] = sync.OnceValue(func() *template.Template {
				return template.Must(template.New("").Funcs(templateFuncs(w, addCluster)).ParseFS(pageFS, "pages/*.html"))
			})
		}
	}
	return all
}

// templateFuncs returns the template functions for one combination of language and terminology.
func templateFuncs(w pageLocale, addCluster func(string) string) template.FuncMap {
	prose := func(text string) template.HTML { return markUpCode(addCluster(text)) }
	// english shows an agent's text that has no translation.
	english := func(text string) template.HTML {
		if text = cleanFreeText(text); text == "" || w.Language == "en" {
			return prose(text)
		}
		var hint template.HTML
		if serverError, hasHint := strings.CutSuffix(text, redact.FullMessageHint); hasHint {
			text, hint = serverError, chineseFullMessageHint
		}
		return `<span lang="en">` + prose(text) + `</span>` + hint
	}
	return template.FuncMap{
		"t":        w.format,
		"label":    w.label,
		"step":     w.stepLabel,
		"describe": func(r cluster.Reason) reasons.Entry { return reasons.Describe(r, w.Service, w.Language) },
		"prose":    prose,
		"command":  func(line any) template.HTML { return prose(fmt.Sprintf("`%s`", line)) },
		"visible":  cleanFreeText,
		"english":  english,
		// message shows an agent's text, and translates it if m is its translatable form.
		"message": func(text string, m *cluster.Message) template.HTML {
			if w.Language == "zh" && text != api.Withheld && m.Describes(text) {
				if translated, ok := w.translateMessage(m); ok {
					return prose(cleanFreeText(translated))
				}
			}
			return english(text)
		},
		"isChinese":       func() bool { return w.Language == "zh" },
		"importedScripts": func() []string { return importedScripts },
		"tone":            colorClassOf,
		"toneIcon":        colorClassIcon,
		"names":           api.JoinNames,
		"waterfall":       timeline.NewChartLayout,
		"percent":         func(fraction float64) string { return formatRounded(100*fraction, 2) + "%" },
		"localTime":       func(at string) template.HTML { return timeElement(at, "full", dateTimeLayout) },
		"ago":             func(at string) template.HTML { return timeElement(at, "ago", dateTimeLayout) },
		"clock":           func(at string) template.HTML { return timeElement(at, "clock", "15:04Z") },
		"duration":        timeline.FormatDuration,
		"outage":          formatOutage,
		"millis":          func(m timeline.Millis) string { return timeline.FormatDuration(m.Duration()) },
		"lag":             func(m timeline.Millis) string { return formatQuantity(m.Duration().Seconds()) + " s" },
		"seconds":         w.formatElapsed,
	}
}

// cleanFreeText returns a free text without control characters, or "" if it is withheld from the user.
func cleanFreeText(text string) string {
	if text == api.Withheld {
		return ""
	}
	return timeline.ReplaceControlChars(text)
}

// markUpCode escapes a text, and shows its parts between backticks as code.
func markUpCode(text string) template.HTML {
	var b strings.Builder
	for {
		before, rest, _ := strings.Cut(text, "`")
		code, after, isClosed := strings.Cut(rest, "`")
		if !isClosed {
			return template.HTML(b.String() + markUpTimes(text))
		}
		b.WriteString(markUpTimes(before) + "<code>" + template.HTMLEscapeString(code) + "</code>")
		text = after
	}
}

var timestampPattern = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)`)

// markUpTimes escapes a text, and shows the timestamps in it as local times.
func markUpTimes(text string) string {
	return timestampPattern.ReplaceAllStringFunc(template.HTMLEscapeString(text), func(at string) string {
		return cmp.Or(string(timeElement(at, "full", dateTimeLayout)), at)
	})
}

const dateTimeLayout = "2006-01-02 15:04:05 UTC"

// timeElement returns an HTML time element that shows an RFC 3339 time in UTC with the given
// layout. format tells the browser script whether to replace that text with the local or the
// relative time.
func timeElement(at, format, layout string) template.HTML {
	t, err := time.Parse(time.RFC3339Nano, at)
	if err != nil {
		return ""
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" data-format="%s">%s</time>`, t.UTC().Format(time.RFC3339), format, t.UTC().Format(layout)))
}

// formatElapsed returns a duration in whole seconds, minutes or hours.
func (w pageLocale) formatElapsed(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return w.format("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return w.format("%d min", int(d.Minutes()))
	}
	return w.format("%d h", int(d.Hours()))
}

// addClusterToCommands adds --cluster to the commands in a text if this host has several clusters.
func (s *webUI) addClusterToCommands(text string) string {
	if s.InstalledClusters == nil || !strings.Contains(text, "baton") {
		return text
	}
	snap, _ := s.API.Live.Snapshot()
	all := s.localClusters.get(s.Now(), func(context.Context) (installed.Clusters, error) { return s.InstalledClusters(), nil })
	if own, ok := all.Find(snap.Settings.Cluster); ok && len(all) > 1 {
		return own.QualifyCommandsIn(text)
	}
	return text
}

// formatOutage is like timeline.FormatOutage, with symbols that need no translation.
func formatOutage(took timeline.Millis, shortest *timeline.Millis, isLowerBound bool) string {
	text := timeline.FormatDuration(took.Duration())
	switch {
	case isLowerBound:
		return "≥ " + text
	case shortest != nil:
		return timeline.FormatDuration(shortest.Duration()) + " – " + text
	}
	return text
}
