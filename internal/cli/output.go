package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// IsJSONOutput reports whether the output format is JSON.
func (e *Env) IsJSONOutput() bool { return e.output == "json" }

// useColor reports whether the output should be colored.
func (e *Env) useColor() bool { return e.IsTerminal && !e.noColor }

// timelineRenderer returns the text style for timelines on this terminal.
func (e *Env) timelineRenderer() timeline.TextRenderer {
	t := timeline.TextRenderer{Color: e.useColor()}
	if e.IsTerminal {
		t.Width, t.Unicode = e.width(), e.utf8 && !e.noColor
	}
	return t
}

// PrintJSON writes v as indented JSON.
func (e *Env) PrintJSON(v any) error { return e.writeJSON(v, "  ") }

// PrintJSONLine writes v as JSON on one line.
func (e *Env) PrintJSONLine(v any) error { return e.writeJSON(v, "") }

func (e *Env) writeJSON(v any, indent string) error {
	enc := json.NewEncoder(e.Out)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	return nil
}

// printResult writes document as JSON if that format is selected, and otherwise as the text that
// print produces.
func (e *Env) printResult(document any, print func(*strings.Builder)) error {
	if e.IsJSONOutput() {
		return e.PrintJSON(document)
	}
	var b strings.Builder
	print(&b)
	return e.printText(b.String())
}

// printText writes text to standard output.
func (e *Env) printText(text string) error {
	if _, err := io.WriteString(e.Out, e.addClusterToSuggestedCommands(text)); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	return nil
}

// NewTable returns a writer that aligns tab-separated columns when it is flushed.
func NewTable(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 8, 2, ' ', 0) }

// ANSI codes for text styles. The colors come from the terminal's palette.
const (
	bold   = "1"
	red    = "31"
	green  = "32"
	yellow = "33"
)

// colorize applies a color to text. Do not use it inside table columns, because tabwriter counts
// escape sequences as characters.
func (e *Env) colorize(color, text string) string {
	if !e.useColor() {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// wrapToTerminal returns prefix and text. On a terminal, a long text continues below its own start.
func (e *Env) wrapToTerminal(prefix, text string) string {
	const minTextWidth = 30
	if !e.IsTerminal || e.width == nil || e.width() < len(prefix)+minTextWidth {
		return prefix + text
	}
	words := strings.Split(text, " ")
	lines, room := []string{words[0]}, e.width()-len(prefix)
	for _, word := range words[1:] {
		if last := &lines[len(lines)-1]; len(*last)+1+len(word) <= room {
			*last += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return prefix + strings.Join(lines, "\n"+strings.Repeat(" ", len(prefix)))
}

// StripControlChars removes terminal control characters from s. This is needed because much of
// Baton's output contains error messages from database servers.
func StripControlChars(s string) string { return timeline.ReplaceControlChars(s) }

// DashIfEmpty returns s without control characters, or "-" if the result is empty.
func DashIfEmpty(s string) string { return cmp.Or(StripControlChars(s), "-") }
