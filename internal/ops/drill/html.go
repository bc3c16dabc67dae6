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

// What a server, a user or a page said goes through the template, which keeps it text.
var pageTemplate = template.Must(template.New("report").Funcs(template.FuncMap{
	"duration": func(m timeline.Millis) string { return timeline.FormatDuration(m.Duration()) },
	"day":      day,
	// Every second part is what people type, between backticks.
	"parts": func(text string) []string { return strings.Split(text, "`") },
	"typed": func(i int) bool { return i%2 == 1 },
	"picture": func(s timeline.Switch) (template.HTML, error) {
		var b bytes.Buffer
		err := timeline.WriteSVG(&b, s) // it escapes all texts itself
		return template.HTML(b.String()), err
	},
}).Parse(pageText))

// day is a time as people write it, for readers who may be anywhere.
func day(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return at
	}
	return t.UTC().Format("2 January 2006, 15:04 UTC")
}

// barWidth is how wide the bar of a drill is, in its own units.
const barWidth = 1000

// Piece is where an outage lies on that bar.
type Piece struct{ X, Width int }

// Pieces are the outages of something that was watched, as long as the drill took.
func (r *Report) Pieces(w Watched) (all []Piece) {
	whole := max(1, r.Took)
	for _, o := range w.Outages {
		from := min(max(0, o.At), whole)
		to := min(max(from, o.At+o.Took), whole)
		x := int(barWidth * from / whole)
		all = append(all, Piece{X: x, Width: max(3, int(barWidth*to/whole)-x)}) // the shortest is seen, too
	}
	return all
}

// HTML is the report as a page of its own, which needs nothing else.
func (r *Report) HTML() ([]byte, error) {
	var b bytes.Buffer
	err := pageTemplate.Execute(&b, map[string]any{"R": r, "Headline": r.headline(), "NoClients": r.noClients()})
	if err != nil {
		return nil, fmt.Errorf("write the report: %w", err)
	}
	return b.Bytes(), nil
}
