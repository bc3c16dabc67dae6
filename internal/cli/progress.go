package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

const (
	progressRedrawInterval = 250 * time.Millisecond
	progressBarDelay       = time.Second // a faster command shows no progress
	// Without a terminal, the pause between lines grows with the elapsed time within these limits.
	minLinePause, maxLinePause = 5 * time.Second, time.Minute
	rateWindow                 = 30 * time.Second
	barCells                   = 20

	eraseLine = "\r\x1b[K"
	// A line that wraps cannot be erased, and some characters take two columns.
	wrapOff, wrapOn = "\x1b[?7l", "\x1b[?7h"
)

// step is what a command is doing. done and total are bytes; total is 0 if it is not known.
type step struct {
	text        string
	done, total int64
}

// sample is the amount done at one time.
type sample struct {
	at   time.Time
	done int64
}

// progress displays the current step of a command: on a terminal as one line that is redrawn
// and finally erased, otherwise as occasional plain lines. A nil progress displays nothing.
type progress struct {
	out   io.Writer
	width func() int // 0: plain lines
	name  string     // default text for a step without its own

	mu       sync.Mutex
	step     step
	samples  []sample // the changes of step.done within rateWindow, and the one before
	began    time.Time
	lastLine time.Time // when the command or the display last wrote a line
	drawn    bool      // the line is on the terminal
	midLine  bool      // the command's own output has not ended its line, as at a prompt
}

// progressBarWidth returns the width of a terminal that this process may redraw, and 0 otherwise.
func progressBarWidth(f *os.File) int {
	if !term.IsTerminal(int(f.Fd())) || os.Getenv("TERM") == "dumb" {
		return 0
	}
	if foreground, err := unix.IoctlGetUint32(int(f.Fd()), unix.TIOCGPGRP); err == nil && int(foreground) != unix.Getpgrp() {
		return 0 // a background job
	}
	return cmp.Or(terminalWidth(f), 80)
}

// restart resets the elapsed time and assumes that the cursor is at the start of a line.
func (p *progress) restart() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began, p.lastLine, p.midLine = time.Now(), time.Now(), false
}

// set changes the current step.
func (p *progress) set(s step) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.text != p.step.text || s.done < p.step.done {
		p.samples = nil
	}
	now := time.Now()
	if len(p.samples) == 0 || s.done != p.step.done {
		p.samples = append(p.samples, sample{now, s.done})
	}
	for len(p.samples) > 2 && now.Sub(p.samples[1].at) > rateWindow {
		p.samples = p.samples[1:]
	}
	p.step = s
}

// draw updates the display if that is due. Write errors are ignored: they must not fail the command.
func (p *progress) draw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	elapsed, width := time.Since(p.began), p.width()
	switch {
	case p.midLine:
	case width > 0 && elapsed >= progressBarDelay:
		fmt.Fprint(p.out, eraseLine+wrapOff+p.line(width-1)+wrapOn)
		p.drawn = true
	case width == 0 && time.Since(p.lastLine) >= min(max(elapsed/4, minLinePause), maxLinePause):
		fmt.Fprintln(p.out, p.line(0))
		p.lastLine = time.Now()
	}
}

// line formats the current step for the given width. Width 0 means unlimited length and no bar.
func (p *progress) line(width int) string {
	s := p.step
	text, figures := Printable(cmp.Or(s.text, p.name)), fmt.Sprintf(" (%s)", time.Since(p.began).Truncate(time.Second))
	if s.total > 0 {
		// The total is an estimate, so the step is not complete until the next one begins.
		percent := min(100*s.done/s.total, 99)
		figures = fmt.Sprintf(" %d%% of %s", percent, formatBytes(s.total))
		if rate := p.rate(); rate > 0 {
			figures += fmt.Sprintf(", %s/s", formatBytes(rate))
			if s.done < s.total {
				figures += fmt.Sprintf(", %s left", time.Duration((s.total-s.done+rate-1)/rate)*time.Second)
			}
		}
		if cells := min(barCells, width-len(text)-len(figures)-len(" []")); cells >= barCells/4 {
			filled := cells * int(percent) / 100
			figures = " [" + strings.Repeat("#", filled) + strings.Repeat("-", cells-filled) + "]" + figures
		}
	}
	if runes, room := []rune(text), width-len(figures); width > 0 && len(runes) > room {
		text = string(runes[:max(room-len("..."), 0)]) + "..."
	}
	return text + figures
}

// rate returns the recent bytes per second; 0 if that is not known, or the step has stalled.
func (p *progress) rate() int64 {
	first, last := p.samples[0], p.samples[len(p.samples)-1]
	if !last.at.After(first.at) || time.Since(last.at) > rateWindow {
		return 0
	}
	return int64(float64(last.done-first.done) / last.at.Sub(first.at).Seconds())
}

// erase removes the line from the terminal. The caller holds mu, or has stopped all drawing.
func (p *progress) erase() {
	if p.drawn {
		fmt.Fprint(p.out, eraseLine)
		p.drawn = false
	}
}

// progressAwareWriter erases the progress line before it passes a command's own output through.
type progressAwareWriter struct {
	progress *progress
	to       io.Writer
}

func (w progressAwareWriter) Write(b []byte) (int, error) {
	p := w.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(b) > 0 {
		p.erase()
		p.lastLine, p.midLine = time.Now(), b[len(b)-1] != '\n'
	}
	return w.to.Write(b)
}
