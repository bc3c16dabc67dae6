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

// JSON reports whether a machine is to read the answer.
func (e *Env) JSON() bool { return e.output == "json" }

// color reports whether to use colours.
func (e *Env) color() bool { return e.Screen && !e.noColor }

// text is how the timeline should write.
func (e *Env) text() timeline.Text {
	t := timeline.Text{Color: e.color()}
	if e.Screen {
		t.Width, t.Unicode = e.width(), e.utf8 && !e.noColor
	}
	return t
}

// PrintJSON writes a document for machines.
func (e *Env) PrintJSON(v any) error { return e.encode(v, "  ") }

// PrintLine writes one JSON document on one line.
func (e *Env) PrintLine(v any) error { return e.encode(v, "") }

func (e *Env) encode(v any, indent string) error {
	enc := json.NewEncoder(e.Out)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("write the answer: %w", err)
	}
	return nil
}

// answer shows a document: to a machine as JSON, to a person as print writes it.
func (e *Env) answer(document any, print func(*strings.Builder)) error {
	if e.JSON() {
		return e.PrintJSON(document)
	}
	var b strings.Builder
	print(&b)
	return e.say(b.String())
}

// say writes a text for people.
func (e *Env) say(text string) error {
	if _, err := io.WriteString(e.Out, text); err != nil {
		return fmt.Errorf("write the answer: %w", err)
	}
	return nil
}

// NewTable lines up what is separated by tabs, once it is flushed.
func NewTable(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 8, 2, ' ', 0) }

// The colours that tables use, all from the terminal's own palette.
const (
	bold   = "1"
	red    = "31"
	green  = "32"
	yellow = "33"
)

// paint colours text, outside of tabwriter's columns: it counts escapes as
// characters.
func (e *Env) paint(color, text string) string {
	if !e.color() {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// Printable takes out what would steer a terminal: much of what is shown comes
// from a server's error messages.
func Printable(s string) string { return timeline.Clean(s) }

// OrDash makes a table's cell visible although there is nothing to show.
func OrDash(s string) string { return cmp.Or(Printable(s), "-") }
