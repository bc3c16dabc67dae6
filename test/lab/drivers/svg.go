package drivers

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// Dimensions of the chart in pixels.
const (
	nameColumnWidth   = 214 // width of the column with the driver names
	cellWidth         = 42
	cellHeight        = 17
	columnGroupGap    = 6
	topMargin         = 44 // space above the first table
	tableHeaderHeight = 58 // space above the rows of each table
	tableGap          = 14
	margin            = 12
)

// svgStyle uses semi-transparent colors, so that the chart is readable on both light and dark
// pages.
const svgStyle = `<style>
text { font: 11px ui-sans-serif, system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: #24292f }
.title { font-size: 15px; font-weight: 600 }
.table { font-size: 13px; font-weight: 600 }
.quiet { fill: #57606a }
.number { text-anchor: middle }
.second { fill: #2da44e; fill-opacity: .28 }
.seconds { fill: #bf8700; fill-opacity: .26 }
.minute { fill: #e16f24; fill-opacity: .45 }
.never { fill: #cf222e; fill-opacity: .6 }
@media screen and (prefers-color-scheme: dark) {
text { fill: #e6edf3 }
.quiet { fill: #9198a1 }
}
</style>
`

// RenderSVG draws the result as a chart with one table for each set of settings. Each table has a
// row for each driver, and a column for each fault and access method. The output is deterministic.
func RenderSVG(r Result) []byte {
	var ways []AccessMethod
	for _, w := range AllAccessMethods() {
		if !w.connectorOnly && slices.ContainsFunc(r.Cells, func(c ResultCell) bool { return c.AccessMethod == w.Name }) {
			ways = append(ways, w)
		}
	}
	faults := r.faultNames()
	tables := []string{DefaultSettings, AdvisedSettings}
	drivers := map[string][]Driver{}
	rows := 0
	for _, settings := range tables {
		for _, d := range AllDrivers() {
			if slices.ContainsFunc(r.Cells, func(c ResultCell) bool { return c.Driver == d.Name && c.Settings == settings }) {
				drivers[settings] = append(drivers[settings], d)
				rows++
			}
		}
	}

	group := len(faults)*cellWidth + columnGroupGap
	width := max(nameColumnWidth+len(ways)*group+margin, 640)
	height := topMargin + len(tables)*(tableHeaderHeight+tableGap) + rows*cellHeight + 24

	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">`+"\n", width, height)
	const title = "Seconds until clients write again after a change of the primary"
	fmt.Fprintf(&b, "<title>%s</title>\n%s", title, svgStyle)
	writeText(&b, "title", margin, 24, title)

	top := topMargin
	for _, settings := range tables {
		writeText(&b, "table", margin, top+14, map[string]string{DefaultSettings: "With the drivers' defaults",
			AdvisedSettings: "With the settings of baton advise client"}[settings])
		for j, w := range ways {
			left := nameColumnWidth + j*group
			writeText(&b, "table", left, top+32, w.Title)
			for k, f := range faults {
				writeText(&b, "quiet number", left+k*cellWidth+cellWidth/2, top+48, shortFaultTitles[f])
			}
		}

		for row, d := range drivers[settings] {
			y := top + tableHeaderHeight + row*cellHeight
			writeText(&b, "", margin, y+12, d.Title)
			for _, c := range r.Cells {
				if c.Driver != d.Name || c.Settings != settings {
					continue
				}
				// The Go connector's access method has no columns of its own, so it uses the first
				// group of columns.
				way := max(0, slices.IndexFunc(ways, func(w AccessMethod) bool { return w.Name == c.AccessMethod }))
				writeCell(&b, c, nameColumnWidth+way*group+slices.Index(faults, c.Fault)*cellWidth, y)
			}
		}
		top += tableHeaderHeight + len(drivers[settings])*cellHeight + tableGap
	}

	writeLegend(&b, height-12)
	b.WriteString("</svg>\n")
	return []byte(b.String())
}

// shortFaultTitles holds fault names that are short enough for a column header.
var shortFaultTitles = map[string]string{"switchover": "switch", "crash": "killed", "freeze": "hangs", "power": "lost"}

func writeText(b *strings.Builder, class string, x, y int, text string) {
	if class != "" {
		class = fmt.Sprintf(` class="%s"`, class)
	}
	fmt.Fprintf(b, `<text%s x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(text))
}

func writeCell(b *strings.Builder, c ResultCell, x, y int) {
	text := strings.TrimSuffix(c.formatDuration(c.Median), " s")
	fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="%d" height="%d" rx="2"><title>%s</title></rect>`+"\n", c.cssClass(), x, y,
		cellWidth-1, cellHeight-1, html.EscapeString(fmt.Sprintf("%s, %s, %s: median %s, worst %s", c.Driver, c.AccessMethod,
			faultTitle(c.Fault), c.formatDuration(c.Median), c.formatDuration(c.Worst))))
	writeText(b, "number", x+cellWidth/2, y+12, text)
}

// durationClasses lists the ranges of outage duration that determine a cell's color, shortest
// first.
var durationClasses = []struct {
	name, title string
	below       float64 // upper bound in milliseconds
}{
	{"second", "less than 2 s", 2000}, {"seconds", "less than 5 s", 5000}, {"minute", "less than a minute", RecoveryTimeout.Seconds() * 1000},
	{"never", "not within a minute", 0},
}

func (c ResultCell) cssClass() string {
	if c.OngoingRuns == 0 || c.formatDuration(c.Median)[0] != '>' {
		for _, class := range durationClasses {
			if c.Median < class.below {
				return class.name
			}
		}
	}
	return durationClasses[len(durationClasses)-1].name
}

func writeLegend(b *strings.Builder, y int) {
	x := margin
	for _, class := range durationClasses {
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="14" height="12" rx="2"/>`+"\n", class.name, x, y-10)
		writeText(b, "quiet", x+19, y, class.title)
		x += 140
	}
}
