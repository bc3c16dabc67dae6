package timeline

import (
	"maps"
	"slices"
)

// ChartLayout is the layout of a Gantt-style chart with one bar per step of a failover or switchover.
// It is for callers that draw the chart themselves. Positions and widths are fractions of the
// chart's width.
type ChartLayout struct {
	Ticks []ChartTick
	Rows  []ChartBar
}

// ChartTick is one mark on the time axis.
type ChartTick struct {
	Position float64
	Label    string
}

// ChartBar is one row of the chart. Either Change or Span is set.
type ChartBar struct {
	Change      *Change
	Span        *Span
	Start       Millis // start time of the row, relative to Switch.Began
	Left, Width float64
	IsCutOff    bool // true if the step ends after the end of the chart
	Color       int  // the index of the node's colour
}

// NewChartLayout lays out a failover or switchover with the same rows, scale and colours as WriteSVG.
func NewChartLayout(s Switch) ChartLayout {
	rows, scale := buildChartRows(s)
	nodes := slices.Sorted(maps.Keys(nodeColors(s)))
	var w ChartLayout
	for _, at := range scale.ticks(8) {
		w.Ticks = append(w.Ticks, ChartTick{scale.fraction(at), tickLabel(at)})
	}
	for _, r := range rows {
		bar := ChartBar{Change: r.change, Span: r.span, Start: r.start, Left: scale.fraction(r.start), IsCutOff: r.end > scale.length}
		if r.span != nil {
			if r.span.Outcome == OutcomeUnfinished {
				r.end = scale.length
			}
			bar.Width = max(scale.fraction(r.end)-bar.Left, 0.001) // A bar without width would be invisible.
			bar.Color = slices.Index(nodes, r.span.Node) % len(svgColors)
		}
		w.Rows = append(w.Rows, bar)
	}
	return w
}

// fraction returns the position of a time on the scale, clamped to the range from 0 to 1.
func (sc timeScale) fraction(at Millis) float64 {
	return min(1, float64(max(at, 0))/float64(sc.length))
}
