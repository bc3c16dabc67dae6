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
	progressBarDelay       = time.Second // A command that finishes within this delay shows no progress bar.
	// Without a terminal, the pause between progress lines grows with the elapsed time, within
	// these limits.
	minLinePause, maxLinePause = 5 * time.Second, time.Minute
	rateWindow                 = 30 * time.Second
	barCells                   = 20

	eraseLine = "\r\x1b[K"
	// These escape sequences turn line wrapping off and on. The progress line is drawn with
	// wrapping off, because a wrapped line cannot be erased. Limiting its length is not enough,
	// because some characters take two columns.
	wrapOff, wrapOn = "\x1b[?7l", "\x1b[?7h"
)

// progressStep is the current step of a command, for the progress display. done and total are
// bytes; total is 0 if it is not known.
type progressStep struct {
	text        string
	done, total int64
}

// progressSample records how many bytes had been transferred at one point in time.
type progressSample struct {
	at   time.Time
	done int64
}

// progressDisplay displays the current step of a command: on a terminal as one line that is redrawn
// and finally erased, otherwise as occasional plain lines. A nil progress displays nothing.
type progressDisplay struct {
	out         io.Writer
	width       func() int // The terminal's width. A width of 0 selects plain lines instead of a bar.
	defaultText string     // The text that is shown for a step that has no text.

	mu              sync.Mutex
	currentStep     progressStep
	samples         []progressSample // The byte counts within rateWindow, plus the last one before that window.
	startedAt       time.Time
	lastLineAt      time.Time // when the command or the display last wrote a line
	isLineDrawn     bool      // True while the progress line is visible on the terminal.
	isCursorMidLine bool      // True if the command's last output had no final newline, as after a prompt.
}

// progressBarWidth returns the width in columns that is available for a progress bar on f. It
// returns 0 if f is not a terminal on which this process may redraw a line.
func progressBarWidth(f *os.File) int {
	if !term.IsTerminal(int(f.Fd())) || os.Getenv("TERM") == "dumb" {
		return 0
	}
	if foreground, err := unix.IoctlGetUint32(int(f.Fd()), unix.TIOCGPGRP); err == nil && int(foreground) != unix.Getpgrp() {
		return 0 // The process is a background job and must not redraw the terminal.
	}
	return cmp.Or(terminalWidth(f), 80)
}

// resetTimer resets the elapsed time and assumes that the cursor is at the start of a line.
func (p *progressDisplay) resetTimer() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.startedAt, p.lastLineAt, p.isCursorMidLine = time.Now(), time.Now(), false
}

// setStep changes the step that the progress display shows.
func (p *progressDisplay) setStep(s progressStep) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.text != p.currentStep.text || s.done < p.currentStep.done {
		p.samples = nil
	}
	now := time.Now()
	if len(p.samples) == 0 || s.done != p.currentStep.done {
		p.samples = append(p.samples, progressSample{now, s.done})
	}
	for len(p.samples) > 2 && now.Sub(p.samples[1].at) > rateWindow {
		p.samples = p.samples[1:]
	}
	p.currentStep = s
}

// draw updates the progress display if an update is due. Write errors are ignored: they must not
// fail the command.
func (p *progressDisplay) draw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	elapsed, width := time.Since(p.startedAt), p.width()
	switch {
	case p.isCursorMidLine:
	case width > 0 && elapsed >= progressBarDelay:
		fmt.Fprint(p.out, eraseLine+wrapOff+p.formatLine(width-1)+wrapOn)
		p.isLineDrawn = true
	case width == 0 && time.Since(p.lastLineAt) >= min(max(elapsed/4, minLinePause), maxLinePause):
		fmt.Fprintln(p.out, p.formatLine(0))
		p.lastLineAt = time.Now()
	}
}

// formatLine formats the current step for the given width. Width 0 means unlimited length and no
// bar.
func (p *progressDisplay) formatLine(width int) string {
	s := p.currentStep
	text, figures := StripControlChars(cmp.Or(s.text, p.defaultText)), fmt.Sprintf(" (%s)", time.Since(p.startedAt).Truncate(time.Second))
	if s.total > 0 {
		// The total size is an estimate, so show at most 99% until the next step begins.
		percent := min(100*s.done/s.total, 99)
		figures = fmt.Sprintf(" %d%% of %s", percent, formatBytes(s.total))
		if rate := p.bytesPerSecond(); rate > 0 {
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

// bytesPerSecond returns the recent transfer rate, or 0 if the rate is unknown or the step has
// stalled.
func (p *progressDisplay) bytesPerSecond() int64 {
	first, last := p.samples[0], p.samples[len(p.samples)-1]
	if !last.at.After(first.at) || time.Since(last.at) > rateWindow {
		return 0
	}
	return int64(float64(last.done-first.done) / last.at.Sub(first.at).Seconds())
}

// eraseProgressLine removes the progress line from the terminal. The caller holds mu, or has
// stopped all drawing.
func (p *progressDisplay) eraseProgressLine() {
	if p.isLineDrawn {
		fmt.Fprint(p.out, eraseLine)
		p.isLineDrawn = false
	}
}

// progressErasingWriter erases the progress line before it passes a command's own output through.
type progressErasingWriter struct {
	progress *progressDisplay
	to       io.Writer
}

func (w progressErasingWriter) Write(b []byte) (int, error) {
	p := w.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(b) > 0 {
		p.eraseProgressLine()
		p.lastLineAt, p.isCursorMidLine = time.Now(), b[len(b)-1] != '\n'
	}
	return w.to.Write(b)
}
