package drivers

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// Sizes of the picture, in pixels.
const (
	names      = 214 // the column with the drivers' names
	cellWidth  = 42
	cellHeight = 17
	betweenWay = 6
	first      = 44 // above the first table
	head       = 58 // above the rows of each
	belowTable = 14
	margin     = 12
)

// Its colours go with a white and with a black page: they let it shine through.
const style = `<style>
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

// Draw draws the result: a table for each kind of settings, with a row for each driver and a
// column for each fault on each way in. The same result makes the same picture.
func Draw(r Result) []byte {
	var ways []Way
	for _, w := range Ways() {
		if !w.own && slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Way == w.Name }) {
			ways = append(ways, w)
		}
	}
	faults := r.faults()
	tables := []string{ByDefault, Advised}
	drivers := map[string][]Driver{}
	rows := 0
	for _, settings := range tables {
		for _, d := range Drivers() {
			if slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Driver == d.Name && c.Settings == settings }) {
				drivers[settings] = append(drivers[settings], d)
				rows++
			}
		}
	}

	group := len(faults)*cellWidth + betweenWay
	width := max(names+len(ways)*group+margin, 640)
	height := first + len(tables)*(head+belowTable) + rows*cellHeight + 24

	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">`+"\n", width, height)
	const title = "Seconds until clients write again after a change of the primary"
	fmt.Fprintf(&b, "<title>%s</title>\n%s", title, style)
	write(&b, "title", margin, 24, title)

	top := first
	for _, settings := range tables {
		write(&b, "table", margin, top+14, map[string]string{ByDefault: "With the drivers' defaults",
			Advised: "With the settings of baton advise client"}[settings])
		for j, w := range ways {
			left := names + j*group
			write(&b, "table", left, top+32, w.Title)
			for k, f := range faults {
				write(&b, "quiet number", left+k*cellWidth+cellWidth/2, top+48, shortTitles[f])
			}
		}

		for row, d := range drivers[settings] {
			y := top + head + row*cellHeight
			write(&b, "", margin, y+12, d.Title)
			for _, c := range r.Cells {
				if c.Driver != d.Name || c.Settings != settings {
					continue
				}
				// The connector's own way has no column: it stands in the first one.
				way := max(0, slices.IndexFunc(ways, func(w Way) bool { return w.Name == c.Way }))
				cell(&b, c, names+way*group+slices.Index(faults, c.Fault)*cellWidth, y)
			}
		}
		top += head + len(drivers[settings])*cellHeight + belowTable
	}

	legend(&b, height-12)
	b.WriteString("</svg>\n")
	return []byte(b.String())
}

// shortTitles fit above a column.
var shortTitles = map[string]string{"switchover": "planned", "crash": "killed", "freeze": "hangs", "power": "lost"}

func write(b *strings.Builder, class string, x, y int, text string) {
	if class != "" {
		class = fmt.Sprintf(` class="%s"`, class)
	}
	fmt.Fprintf(b, `<text%s x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(text))
}

func cell(b *strings.Builder, c Cell, x, y int) {
	text := strings.TrimSuffix(c.text(c.Median), " s")
	fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="%d" height="%d" rx="2"><title>%s</title></rect>`+"\n", c.class(), x, y,
		cellWidth-1, cellHeight-1, html.EscapeString(fmt.Sprintf("%s, %s, %s: median %s, worst %s", c.Driver, c.Way,
			titleOf(c.Fault), c.text(c.Median), c.text(c.Worst))))
	write(b, "number", x+cellWidth/2, y+12, text)
}

// classes are how long it took, the shortest first.
var classes = []struct {
	name, title string
	below       float64 // ms
}{
	{"second", "less than 2 s", 2000}, {"seconds", "less than 5 s", 5000}, {"minute", "less than a minute", Cap.Seconds() * 1000},
	{"never", "not within a minute", 0},
}

func (c Cell) class() string {
	if c.Open == 0 || c.text(c.Median)[0] != '>' {
		for _, class := range classes {
			if c.Median < class.below {
				return class.name
			}
		}
	}
	return classes[len(classes)-1].name
}

func legend(b *strings.Builder, y int) {
	x := margin
	for _, class := range classes {
		fmt.Fprintf(b, `<rect class="%s" x="%d" y="%d" width="14" height="12" rx="2"/>`+"\n", class.name, x, y-10)
		write(b, "quiet", x+19, y, class.title)
		x += 140
	}
}
