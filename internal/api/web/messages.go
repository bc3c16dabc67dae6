package web

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
)

// messageVerb matches a format verb, such as %s, in the English formats of chineseMessages.
var messageVerb = regexp.MustCompile(`%[dwlqvsm]`)

// verbExpressions has the regular expression for each verb.
var verbExpressions = map[string]string{
	"%d": `(\d+)`, "%w": `(\S+)`, "%l": `(no node|[^\s,]+(?:(?:, | and )[^\s,]+)*)`, "%q": `("(?:[^"\\]|\\.)*")`,
	"%v": `(.+?)`, "%s": `(.+?)`, "%m": `(.+?)`,
}

// messagePattern recognizes the messages that an agent builds from one format string.
type messagePattern struct {
	literals []string // the parts of the English format before, between and after the verbs
	verbs    []string
	english  func() *regexp.Regexp // compiled at the first use, because most messages never occur
	chinese  string
}

var (
	databasePatterns = sync.OnceValue(func() []messagePattern { return newMessagePatterns(false) })
	servicePatterns  = sync.OnceValue(func() []messagePattern { return newMessagePatterns(true) })
)

// newMessagePatterns returns the message patterns for a database cluster or a service cluster. A
// service cluster needs patterns in both terminologies, because its agents leave some messages in
// database terminology.
func newMessagePatterns(service bool) (all []messagePattern) {
	for _, m := range chineseMessages {
		if service {
			m.zh = reasons.ServiceWordsZH.Replace(m.zh)
		}
		if reworded := cluster.TerminologyFor(service).Reword(m.en); reworded != m.en {
			all = append(all, newMessagePattern(reworded, m.zh))
		}
		all = append(all, newMessagePattern(m.en, m.zh))
	}
	return all
}

func newMessagePattern(english, chinese string) messagePattern {
	return messagePattern{
		literals: messageVerb.Split(english, -1), verbs: messageVerb.FindAllString(english, -1), chinese: chinese,
		english: sync.OnceValue(func() *regexp.Regexp {
			expand := func(verb string) string { return verbExpressions[verb] }
			return regexp.MustCompile("^" + messageVerb.ReplaceAllStringFunc(regexp.QuoteMeta(english), expand) + "$")
		}),
	}
}

// match returns the values of the format verbs if text matches the pattern. It compares the literal
// parts first, which rejects almost all other messages without running the regular expression.
func (p *messagePattern) match(text string) (values []string, ok bool) {
	if !strings.HasPrefix(text, p.literals[0]) || !strings.HasSuffix(text, p.literals[len(p.literals)-1]) {
		return nil, false
	}
	for _, literal := range p.literals[1:] {
		if !strings.Contains(text, literal) {
			return nil, false
		}
	}
	if match := p.english().FindStringSubmatch(text); match != nil {
		return match[1:], true
	}
	return nil, false
}

// translateMessage translates an agent's English message into Chinese. Agents store and exchange
// only formatted text, so the message is matched against the known format strings. If no format
// matches, translateMessage returns the text unchanged and false.
func translateMessage(text string, service bool) (string, bool) {
	patterns := databasePatterns
	if service {
		patterns = servicePatterns
	}
	t := messageTranslator{patterns: patterns(), parts: map[string]messageTranslation{}, budget: translationBudget}
	result := t.translate(text)
	return result.text, result.isKnown
}

// translationBudget limits how many bytes of one message, summed over its parts, are compared with
// the patterns. The remaining parts stay in English. The limit prevents a very long message from
// delaying a page.
const translationBudget = 64 << 10

// messageTranslator translates one message and its parts.
type messageTranslator struct {
	patterns []messagePattern
	parts    map[string]messageTranslation // the parts that are already translated
	budget   int
}

// messageTranslation is one way to translate a text.
type messageTranslation struct {
	text      string
	isKnown   bool
	unchanged int // the number of letters and digits that remain in English
}

func (m messageTranslation) isBetterThan(other messageTranslation) bool {
	return m.isKnown && (!other.isKnown || m.unchanged < other.unchanged)
}

func newUntranslatedMessage(text string) messageTranslation {
	result := messageTranslation{text: text}
	for _, c := range text {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			result.unchanged++
		}
	}
	return result
}

// translate returns the translation that leaves the least English text. A specific format therefore
// wins over a general one.
func (t *messageTranslator) translate(text string) messageTranslation {
	if known, ok := t.parts[text]; ok {
		return known
	}
	if t.budget -= len(text); t.budget < 0 {
		return newUntranslatedMessage(text)
	}
	// On a tie, prefer reading the text as two known messages. Otherwise the last value of the
	// first message would include the whole second message.
	best, partial := t.translateJoinedMessages(text)
	for i := range t.patterns {
		if values, ok := t.patterns[i].match(text); ok {
			if c := t.fillChineseFormat(&t.patterns[i], values); c.isBetterThan(best) {
				best = c
			}
		}
	}
	switch {
	case best.isKnown:
	case partial.isKnown:
		best = partial
	default:
		best = newUntranslatedMessage(text)
	}
	t.parts[text] = best
	return best
}

// fillChineseFormat puts the values into the Chinese format of a pattern. A value is often a
// message itself.
func (t *messageTranslator) fillChineseFormat(p *messagePattern, values []string) messageTranslation {
	args, unchanged := make([]any, len(values)), 0
	for i, value := range values {
		part := newUntranslatedMessage(value)
		switch p.verbs[i] {
		case "%s", "%m", "%w", "%l":
			part = t.translate(value)
		case "%d":
			part.unchanged = 0
		case "%v":
			if !clauseEnd.MatchString(value) { // The value contains no further message, so it needs no translation.
				part.unchanged = 0
			}
		}
		if p.verbs[i] == "%m" && !part.isKnown {
			return messageTranslation{}
		}
		args[i], unchanged = part.text, unchanged+part.unchanged
	}
	return messageTranslation{text: fmt.Sprintf(p.chinese, args...), isKnown: true, unchanged: unchanged}
}

var clauseEnd = regexp.MustCompile(`[,;.] `)

// messageSeparators maps the separators with which agents join messages to the Chinese ones.
var messageSeparators = map[string]string{"; ": "；", ". ": "。"}

// translateJoinedMessages translates a text as two messages joined by a separator. complete is the
// best translation in which both messages are known. partial is the best in which only one is
// known. Every separator in the text is tried, because a message can itself contain a separator.
func (t *messageTranslator) translateJoinedMessages(text string) (complete, partial messageTranslation) {
	for i := 1; i+2 < len(text) && t.budget > 0; i++ {
		separator, ok := messageSeparators[text[i:i+2]]
		if !ok {
			continue
		}
		head, tail := t.translate(text[:i]), t.translate(text[i+2:])
		best := &partial
		if head.isKnown && tail.isKnown {
			best = &complete
		}
		joined := messageTranslation{head.text + separator + tail.text, head.isKnown || tail.isKnown, head.unchanged + tail.unchanged}
		if joined.isBetterThan(*best) {
			*best = joined
		}
	}
	return complete, partial
}
