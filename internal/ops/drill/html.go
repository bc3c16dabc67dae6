package drill

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

//go:embed report.html
var pageText string

// pageTemplate renders the HTML report. It escapes all text that comes from servers, users and
// health pages.
var pageTemplate = template.Must(template.New("report").Funcs(template.FuncMap{
	"duration": formatMillis,
	"day":      formatDate,
	// Splitting the text at backticks gives alternating plain text and code fragments.
	"parts": func(text string) []string { return strings.Split(text, "`") },
	"typed": func(i int) bool { return i%2 == 1 },
	"picture": func(s timeline.Switch) (template.HTML, error) {
		var b bytes.Buffer
		err := timeline.WriteSVG(&b, s) // timeline.WriteSVG escapes all text, so the result is safe HTML.
		return template.HTML(b.String()), err
	},
}).Parse(pageText))

// formatDate formats an RFC 3339 time as a readable date in UTC, because readers may be in any time
// zone.
func formatDate(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return at
	}
	return t.UTC().Format("2 January 2006, 15:04 UTC")
}

// barWidth is the width of the drill's timeline bar, in SVG units.
const barWidth = 1000

// BarSegment is the position of an outage on the timeline bar.
type BarSegment struct{ X, Width int }

// Pieces returns the bar segments for the outages of a monitored target. The whole bar represents
// the duration of the drill.
func (r *Report) Pieces(w ProbeResult) (all []BarSegment) {
	total := max(1, r.Took)
	for _, o := range w.Outages {
		from := min(max(0, o.At), total)
		to := min(max(from, o.At+o.Took), total)
		x := int(barWidth * from / total)
		all = append(all, BarSegment{X: x, Width: max(3, int(barWidth*to/total)-x)}) // keep very short outages visible
	}
	return all
}

// HTML renders the report as a self-contained page.
func (r *Report) HTML() ([]byte, error) {
	var b bytes.Buffer
	err := pageTemplate.Execute(&b, map[string]any{"R": r, "Headline": r.summarizeOutage(), "Fault": r.describeFault(),
		"Durations": r.durationTableRows(), "ClientsNote": r.noteOnClientTable()})
	if err != nil {
		return nil, fmt.Errorf("write the drill report: %w", err)
	}
	return b.Bytes(), nil
}
