package notify

import (
	"strings"
	"time"
	"unicode/utf8"
)

// limit is what a chat's robot takes.
type limit struct {
	bytes   int // of a message
	minute  int // messages
	tooMany int // its code for more than that
}

// limits are the vendors' documented ones, or less where the whole request counts. Who sends
// DingTalk more than that is not listened to for ten minutes.
var limits = map[string]limit{
	"slack":    {bytes: 30_000, minute: 60},
	"dingtalk": {bytes: 16_000, minute: 20, tooMany: 130101},
	"feishu":   {bytes: 16_000, minute: 100, tooMany: 11232},
	"wecom":    {bytes: 2048, minute: 20, tooMany: 45009},
}

// PerMinute implements Sender.
func (h Hook) PerMinute() int { return limits[h.Kind].minute }

// Gather implements Sender. A webhook gets one notice at a time.
func (h Hook) Gather(all []Notice) int {
	if limits[h.Kind].bytes == 0 {
		return 1
	}
	_, n := gathered(all, limits[h.Kind].bytes)
	return n
}

// gathered is the text of as many notices as fit; the first is shortened if it has to be.
func gathered(all []Notice, most int) (text string, n int) {
	text = all[0].within(most)
	for n = 1; n < len(all); n++ {
		more := text + "\n\n" + all[n].Text()
		if len(more) > most {
			break
		}
		text = more
	}
	return text, n
}

// within is the text of a notice in that many bytes; 0: any number. What was seen is
// shortened first: it may hold all that a command has said.
func (n Notice) within(most int) string {
	text := n.Text()
	if most == 0 || len(text) <= most {
		return text
	}
	n.Detail = shortened(n.Detail, len(n.Detail)-(len(text)-most))
	return shortened(n.Text(), most)
}

// shortened is the beginning of a text, in so many bytes.
func shortened(text string, most int) string {
	const more = "…"
	if len(text) <= most {
		return text
	}
	end := max(most-len(more), 0)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.TrimSpace(text[:end]) + more
}

// tooManyError says that a robot wants no more for now.
type tooManyError struct{ error }

// RetryAfter is how long it is left alone.
func (*tooManyError) RetryAfter() time.Duration { return longest }
