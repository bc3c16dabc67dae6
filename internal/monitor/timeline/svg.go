package timeline

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Dimensions of the chart in SVG units (pixels at 100 % zoom).
const (
	svgWidth       = 960
	svgChartLeft   = 232 // the width of the label column
	svgRightMargin = 84  // space for the duration label of the last bar
	svgChartTop    = 92
	svgRowHeight   = 22
	svgBarHeight   = 12
)

// svgStyle makes the chart readable on light and dark pages. The background is transparent, and the
// colours follow the browser's preferred colour scheme.
const svgStyle = `
text { font: 12px ui-sans-serif, system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: #24292f }
.title { font-size: 16px; font-weight: 600 }
.quiet { fill: #57606a }
.grid { stroke: #8c959f; stroke-opacity: .25 }
.change { stroke: #8c959f; stroke-opacity: .8; stroke-dasharray: 3 3 }
.diamond { fill: #57606a }
.failed { fill: #cf222e }
@media screen and (prefers-color-scheme: dark) {
text { fill: #e6edf3 }
.quiet { fill: #9198a1 }
.diamond { fill: #9198a1 }
.failed { fill: #ff7b72 }
}
`

// svgColors are the colours of the nodes. They are distinguishable for colour-blind readers, on
// light and dark backgrounds.
var svgColors = [...]string{"#0f8bd0", "#d9822b", "#1a9e77", "#b56fc4", "#8a8f3c", "#c25b5b"}

// WriteSVG writes a failover or switchover as an SVG waterfall chart.
func WriteSVG(w io.Writer, s Switch) error {
	rs, sc := buildChartRows(s)
	p := svgChart{scale: sc, height: svgChartTop + len(rs)*svgRowHeight + 16, colors: nodeColors(s)}
	p.writeHeader(s)
	p.writeAxis()
	for i, r := range rs {
		y := svgChartTop + i*svgRowHeight
		if r.change != nil {
			p.writeClusterRecordChange(r, y)
		} else {
			p.writeStepBar(r, y)
		}
	}
	p.printf("</svg>\n")
	_, err := io.WriteString(w, p.output.String())
	return err
}

type svgChart struct {
	output strings.Builder
	scale  timeScale
	height int
	colors map[cluster.NodeName]string
}

func nodeColors(s Switch) map[cluster.NodeName]string {
	names := map[cluster.NodeName]bool{}
	for _, sp := range s.Spans {
		names[sp.Node] = true
	}
	colors := map[cluster.NodeName]string{}
	for i, n := range slices.Sorted(maps.Keys(names)) {
		colors[n] = svgColors[i%len(svgColors)]
	}
	return colors
}

func (p *svgChart) printf(format string, args ...any) { fmt.Fprintf(&p.output, format, args...) }

// xPosition returns the x coordinate of a time, clamped to the edges of the scale.
func (p *svgChart) xPosition(at Millis) float64 {
	const chart = svgWidth - svgChartLeft - svgRightMargin
	return svgChartLeft + chart*p.scale.fraction(at)
}

func (p *svgChart) writeHeader(s Switch) {
	p.printf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" role="img">`+"\n",
		svgWidth, p.height, svgWidth, p.height)
	p.printf("<title>%s</title>\n<style>%s</style>\n", escapeXML(s.Title()), svgStyle)
	p.printf(`<text class="title" x="16" y="26">%s</text>`+"\n", escapeXML(s.Title()))
	sub := FormatReason(s.Reason, s.Detail)
	if text := s.DescribeOutage(); text != "" {
		sub = text + ". " + sub
	}
	p.printf(`<text class="quiet" x="16" y="46">%s</text>`+"\n", escapeXML(truncateText(sub, 140)))
}

func (p *svgChart) writeAxis() {
	for _, at := range p.scale.ticks(8) {
		x := p.xPosition(at)
		p.printf(`<line class="grid" x1="%.1f" x2="%.1f" y1="%d" y2="%d"/>`, x, x, svgChartTop-12, p.height-12)
		p.printf(`<text class="quiet" x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n", x,
			svgChartTop-18, escapeXML(tickLabel(at)))
	}
}

func (p *svgChart) writeClusterRecordChange(r chartRow, y int) {
	c, x, mid := r.change, p.xPosition(r.start), float64(y)+svgRowHeight/2.0
	p.printf(`<line class="change" x1="%d" x2="%.1f" y1="%.1f" y2="%.1f"/>`, svgChartLeft, x, mid, mid)
	p.printf(`<line class="change" x1="%.1f" x2="%.1f" y1="%.1f" y2="%d"/>`, x, x, mid, p.height-12)
	p.printf(`<path class="diamond" d="M%.1f %.1fl5 5l-5 5l-5 -5z"/>`, x, mid-5)
	label := fmt.Sprintf("record: %s", c.Phase)
	if c.By != "" {
		label += ", by " + string(c.By)
	}
	p.printf(`<text class="quiet" x="16" y="%.1f">%s</text>`+"\n", mid+4, escapeXML(truncateText(label, 34)))
}

func (p *svgChart) writeStepBar(r chartRow, y int) {
	sp, mid := r.span, float64(y)+svgRowHeight/2.0
	from, to := p.xPosition(r.start), p.xPosition(r.end)
	took := FormatDuration(sp.Took.Duration())
	if sp.Outcome == OutcomeUnfinished {
		to, took = p.xPosition(p.scale.length), "not ended"
	}
	width := max(2, to-from)
	p.printf(`<text x="16" y="%.1f"><tspan font-weight="600">%s</tspan> %s</text>`, mid+4,
		escapeXML(truncateText(string(sp.Node), 16)), escapeXML(truncateText(string(sp.Step), 18)))
	p.printf(`<rect x="%.1f" y="%.1f" width="%.1f" height="%d" rx="2" fill="%s">`, from, mid-svgBarHeight/2,
		width, svgBarHeight, p.colors[sp.Node])
	p.printf("<title>%s</title></rect>", escapeXML(
		fmt.Sprintf("%s %s, at %s for %s%s", sp.Node, sp.Step, FormatDuration(r.start.Duration()), took, detailSuffix(sp.Detail))))
	class := "quiet"
	if sp.Outcome == OutcomeFailed {
		class, took = "failed", took+", failed"
	}
	if r.end > p.scale.length {
		took += " →"
	}
	p.printf(`<text class="%s" x="%.1f" y="%.1f">%s</text>`+"\n", class, from+width+5, mid+4, escapeXML(took))
}

func detailSuffix(detail string) string {
	if detail == "" {
		return ""
	}
	return ": " + detail
}

// escapeXML makes any text, including server error messages, safe to embed in the SVG.
func escapeXML(s string) string {
	var b strings.Builder
	// EscapeText fails only if the writer fails, and a strings.Builder never does.
	_ = xml.EscapeText(&b, []byte(ReplaceControlChars(s)))
	return cmp.Or(b.String(), "-")
}
