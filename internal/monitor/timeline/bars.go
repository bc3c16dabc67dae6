package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/baton-db/baton/internal/core/cluster"
)

// chartRow is one line of a waterfall chart, in text or SVG. It shows either a step of a node
// or a cluster record change.
type chartRow struct {
	change *Change
	span   *Span
	start  Millis // start time of the row, relative to Switch.Began
	end    Millis
}

// timeScale is the time range that a waterfall chart shows.
type timeScale struct {
	length Millis // time covered by the chart, from Switch.Began; never zero
}

// buildChartRows returns the rows of the waterfall chart of a failover or switchover, in
// chronological order. A cluster record change comes before the steps that start at the same time.
func buildChartRows(s Switch) ([]chartRow, timeScale) {
	var rs []chartRow
	for i := range s.Changes {
		at := s.Changes[i].At - s.Began
		rs = append(rs, chartRow{change: &s.Changes[i], start: at, end: at})
	}
	for i := range s.Spans {
		// Omit the steps that ended before the failover or switchover began, because they are
		// unrelated. Keep hook steps, because the failover or switchover waited for them.
		if sp := &s.Spans[i]; (sp.End() >= s.Began || sp.Step.isHook()) && !s.isTransientFailure(*sp) {
			rs = append(rs, chartRow{span: sp, start: sp.Start - s.Began, end: sp.End() - s.Began})
		}
	}
	slices.SortStableFunc(rs, func(a, b chartRow) int { return cmp.Compare(a.start, b.start) })
	return rs, chooseTimeScale(s, rs)
}

// isTransientFailure reports whether a step failed immediately and then succeeded on a prompt
// retry. Such a failure caused no delay and needs no action from the operator.
func (s Switch) isTransientFailure(failed Span) bool {
	const atOnce, soon = Millis(10 * time.Millisecond), Millis(time.Second)
	return failed.Outcome == OutcomeFailed && failed.Took < atOnce && slices.ContainsFunc(s.Spans, func(sp Span) bool {
		return sp.Node == failed.Node && sp.Step == failed.Step && sp.Outcome == OutcomeOK &&
			sp.Start >= failed.End() && sp.Start-failed.End() < soon
	})
}

// chooseTimeScale returns the time range of the chart, which covers all steps until the cluster is
// back in the steady phase. Much later steps, such as a replica that reconnects a minute later, are
// cut off. Otherwise the other bars would become too short to read.
func chooseTimeScale(s Switch, rs []chartRow) timeScale {
	core := s.durationUntilServing()
	for _, c := range s.Changes {
		if c.Phase == cluster.PhaseSteady {
			core = max(core, c.At-s.Began)
			break
		}
	}
	length := core
	for _, r := range rs {
		if core == 0 || r.end <= 2*core {
			length = max(length, r.end)
		}
	}
	return timeScale{length: max(length, Millis(time.Microsecond))}
}

// ticks returns the tick positions of the time axis: 0 and up to n multiples of a rounded interval.
func (sc timeScale) ticks(n int) []Millis {
	step := sc.tickInterval(n)
	var ticks []Millis
	for at := Millis(0); at <= sc.length; at += step {
		ticks = append(ticks, at)
	}
	return ticks
}

// tickInterval returns the distance between two ticks of the time axis. It is the smallest value in
// the series 1, 2, 5, 10, 20 … microseconds that divides the axis into at most n intervals.
func (sc timeScale) tickInterval(n int) Millis {
	for base := Millis(time.Microsecond); ; base *= 10 {
		for _, mul := range []Millis{1, 2, 5} {
			if sc.length/(base*mul) <= Millis(n) {
				return base * mul
			}
		}
	}
}

// tickLabel returns the short axis label of a tick.
func tickLabel(at Millis) string {
	switch d := at.Duration(); {
	case d == 0:
		return "0"
	case d < time.Second:
		return strconv.FormatFloat(float64(d.Microseconds())/1000, 'f', -1, 64) + "ms"
	default:
		return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
	}
}

func (t TextRenderer) writeStepChart(b *strings.Builder, s Switch) {
	rs, sc := buildChartRows(s)
	nodeW, stepW := 4, 6
	for _, r := range rs {
		if r.span != nil {
			nodeW = max(nodeW, utf8.RuneCountInString(string(r.span.Node)))
			stepW = max(stepW, utf8.RuneCountInString(string(r.span.Step)))
		}
	}

	nodeW, stepW = min(nodeW, 20), min(stepW, 20)
	left := nodeW + stepW + 24
	barW := max(16, t.width()-left-2)
	detailW := 0
	if barW > 72 {
		detailW, barW = barW-60, 58
	}
	t.writeHeading(b, "steps by node")
	fmt.Fprintln(b, strings.TrimRight(fmt.Sprintf("  %-*s %-*s %9s %9s %s", nodeW, "NODE", stepW, "STEP", "AT",
		"TOOK", t.formatAxis(sc, barW)), " "))
	for _, r := range rs {
		fmt.Fprintln(b, strings.TrimRight(t.formatChartRow(s, r, sc, nodeW, stepW, barW, detailW), " "))
	}
}

func (t TextRenderer) formatChartRow(s Switch, r chartRow, sc timeScale, nodeWidth, stepWidth, barWidth, detailWidth int) string {
	if c := r.change; c != nil {
		head := fmt.Sprintf("%s e%d", c.Phase, c.Epoch)
		return t.colorize(ansiDim, fmt.Sprintf("  %-*s %9s %9s %s", nodeWidth+stepWidth+1, truncateText(head, nodeWidth+stepWidth+1),
			FormatDuration(r.start.Duration()), "", t.formatRecordChangeSymbol(r, sc, barWidth)))
	}

	sp := r.span
	took := FormatDuration(sp.Took.Duration())
	switch sp.Outcome {
	case OutcomeUnfinished:
		took = "not ended"
	case OutcomeFailed:
		took += "!"
	}

	line := fmt.Sprintf("  %-*s %-*s %9s %9s %s", nodeWidth, truncateText(ReplaceControlChars(string(sp.Node)), nodeWidth), stepWidth,
		truncateText(ReplaceControlChars(string(sp.Step)), stepWidth),
		FormatDuration(r.start.Duration()), took, t.formatBar(r, sc, barWidth))
	detail := ReplaceControlChars(sp.Detail)
	switch {
	case detail == "" && sp.Outcome != OutcomeFailed:
	case detailWidth > 0 && sp.Outcome != OutcomeFailed:
		line += "  " + truncateText(detail, detailWidth-2)
	case sp.Outcome == OutcomeFailed:
		line = t.colorize(ansiRed, strings.TrimRight(line, " ")) + "\n" + strings.Repeat(" ",
			nodeWidth+3) + t.colorize(ansiRed, truncateText("failed: "+cmp.Or(detail, "-"), t.width()-nodeWidth-3))
	}
	return line
}

func (t TextRenderer) formatAxis(sc timeScale, width int) string {
	axis := []rune(strings.Repeat(" ", width))
	free := 0
	for _, at := range sc.ticks(max(2, width/12)) {
		label := []rune(tickLabel(at))
		pos := sc.columnOf(at, width)
		if pos < free || pos+len(label) > width {
			continue
		}
		copy(axis[pos:], label)
		free = pos + len(label) + 1
	}
	return string(axis)
}

func (sc timeScale) columnOf(at Millis, width int) int {
	return min(width-1, int(int64(max(at, 0))*int64(width)/int64(sc.length)))
}

// formatBar draws the duration of a step as a bar of at least one character, with an arrow if the
// bar runs off the chart.
func (t TextRenderer) formatBar(r chartRow, sc timeScale, width int) string {
	full, point, off := "#", "|", ">"
	if t.Unicode {
		full, point, off = "█", "▏", "▸"
	}
	if r.start > sc.length {
		return strings.Repeat(" ", width-1) + off
	}
	from := sc.columnOf(r.start, width)
	indent := strings.Repeat(" ", from)
	if r.span.Outcome == OutcomeUnfinished || r.end > sc.length {
		return indent + strings.Repeat(full, width-1-from) + off
	}
	begin, end := sc.positionInEighths(r.start, width), sc.positionInEighths(r.end, width)
	whole, rest := end/8-from, end%8
	if end-begin < 8 {
		whole, rest = 0, end-begin // use one character, even if the short bar crosses a column boundary
	}
	switch {
	case whole == 0 && (rest == 0 || !t.Unicode):
		return indent + point
	case rest == 0 || !t.Unicode || from+whole >= width:
		return indent + strings.Repeat(full, whole)
	}
	return indent + strings.Repeat(full, whole) + string([]rune("▏▎▍▌▋▊▉")[rest-1])
}

// positionInEighths returns the position of a time on the scale, in eighths of a character.
func (sc timeScale) positionInEighths(at Millis, width int) int {
	return int(int64(max(at, 0)) * int64(width) * 8 / int64(sc.length))
}

func (t TextRenderer) formatRecordChangeSymbol(r chartRow, sc timeScale, width int) string {
	dot, mark, off := "-", "*", ">"
	if t.Unicode {
		dot, mark, off = "┄", "◆", "▸"
	}
	if r.start > sc.length {
		return strings.Repeat(dot, width-1) + off
	}
	col := sc.columnOf(r.start, width)
	return strings.Repeat(dot, col) + mark + strings.Repeat(dot, width-1-col)
}

// truncateText shortens s to n characters, ending with "..." if it was cut.
func truncateText(s string, n int) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return string([]rune(s)[:max(0, n-3)]) + "..."
}
