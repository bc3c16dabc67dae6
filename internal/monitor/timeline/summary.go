package timeline

import (
	"fmt"
	"io"
	"strings"
)

// Limits that make a summary fit a screen of 24 lines, whatever text the nodes have recorded.
const (
	maxSummaryWidth = 100
	maxFieldLines   = 5
)

// summaryField is one labelled value at the top of a report.
type summaryField struct{ label, text string }

func (f summaryField) lead() string { return fmt.Sprintf("  %-9s  ", f.label) }

// summaryFields returns when and why the switch happened, its outage and its data loss.
func (s Switch) summaryFields() []summaryField {
	var fields []summaryField
	for _, f := range []summaryField{
		{"time", FormatTimestamp(s.At)},
		{"reason", FormatReason(s.Reason, s.Detail)},
		{"outage", s.Outage()},
		{"data loss", s.DataLoss()},
	} {
		if f.text != "" {
			fields = append(fields, f)
		}
	}
	return fields
}

// Summary writes a report of one switch that fits one screen. It shortens long values, which
// Waterfall shows in full.
func (t TextRenderer) Summary(w io.Writer, s Switch) error {
	t.Width = min(t.width(), maxSummaryWidth)
	var b strings.Builder
	fmt.Fprintln(&b, t.colorize(bold, shorten(s.Title(), t.Width)))
	for _, f := range s.summaryFields() {
		var wrapped strings.Builder
		t.writeWrapped(&wrapped, f.lead(), f.text)
		lines := strings.Split(strings.TrimSuffix(wrapped.String(), "\n"), "\n")
		if len(lines) > maxFieldLines {
			lines = lines[:maxFieldLines]
			lines[maxFieldLines-1] += " ..."
		}
		for _, line := range lines {
			fmt.Fprintln(&b, shorten(line, t.Width))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// shorten cuts text to width characters and marks the cut.
func shorten(text string, width int) string {
	if runes := []rune(text); len(runes) > width {
		return string(runes[:width-len("...")]) + "..."
	}
	return text
}

// HasCompleteSummary reports whether the nodes have saved everything that the summary is based on.
// Each node saves its part periodically, so this is false for a moment after a switch has ended.
func (s Switch) HasCompleteSummary() bool {
	_, hasFirstWrite := s.newPrimaryStep(StepMarker)
	_, hasLastWrite := s.lastWriteTime()
	_, hasLossChecks := s.lossRisks()
	return s.Ended && hasFirstWrite && hasLastWrite && (s.Kind != Failover || hasLossChecks)
}
