package reasons

import (
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/baton-db/baton/internal/core/cluster"
)

var (
	quoted = regexp.MustCompile("`[^`]+`")
	// key finds what is a name without quotes, too: timing.hang, max_connections.
	key = regexp.MustCompile(`[a-z]+(?:[._][a-z*]+)+`)
	// prose finds two English words side by side.
	prose = regexp.MustCompile(`\b[a-z]+ [a-z]+\b`)
)

// TestEveryRowIsThereInChinese: whoever adds a row, or a command to one, is told to translate it.
func TestEveryRowIsThereInChinese(t *testing.T) {
	for _, c := range Chapters() {
		chinese := c.In("zh")
		sameNames(t, c.Title, c.Title+" "+c.Intro, chinese.Title+" "+chinese.Intro)
		inChinese(t, c.Title, chinese.Title)
		inChinese(t, c.Title, chinese.Intro)

		for i, r := range c.Rows {
			zh := chinese.Rows[i]
			if zh.Reason != r.Reason || zh.Severity != r.Severity {
				t.Errorf("%q became %q, %s", r.Reason, zh.Reason, zh.Severity)
			}
			for _, text := range [][2]string{{r.Sign, zh.Sign}, {r.Evidence, zh.Evidence}, {r.Baton, zh.Baton}, {r.You, zh.You}} {
				sameNames(t, string(r.Reason), text[0], text[1])
				inChinese(t, string(r.Reason), text[1])
				if !strings.HasSuffix(text[1], "。") {
					t.Errorf("%q has what is no sentence: %s", r.Reason, text[1])
				}
			}
		}
	}

	for _, s := range []Severity{Normal, Notice, Warning, Critical} {
		inChinese(t, string(s), s.In("zh"))
	}
}

func TestEveryReasonIsTranslatedOnce(t *testing.T) {
	known := reasons(t)
	seen := map[cluster.Reason]bool{}
	for _, rows := range chineseRows {
		for r := range rows {
			if known[r] == nil || seen[r] {
				t.Errorf("%q is translated twice, or is no reason", r)
			}
			seen[r] = true
		}
	}
	for r := range known {
		if !seen[r] {
			t.Errorf("%q is not translated", r)
		}
	}
}

func TestOtherLanguagesGetEnglish(t *testing.T) {
	row, _ := Explain(cluster.ServerDown)
	for _, language := range []string{"", "en", "fr"} {
		if row.In(language) != row || Critical.In(language) != "critical" || Chapters()[0].In(language).Title != Chapters()[0].Title {
			t.Errorf("%q changes the texts", language)
		}
	}
}

func TestAnUnknownReasonIsNamedInChinese(t *testing.T) {
	row, _ := Explain("from-the-future")
	row = row.In("zh")
	if !strings.Contains(row.Sign, `"from-the-future"`) {
		t.Errorf("its name is not in %s", row.Sign)
	}
	for _, text := range []string{row.Sign, row.Evidence, row.Baton, row.You} {
		inChinese(t, "from-the-future", text)
	}
}

// sameNames wants every command, key and file of the English text in the Chinese one, which may
// send its reader to a page in Chinese.
func sameNames(t *testing.T, where, english, chinese string) {
	t.Helper()
	chinese = strings.ReplaceAll(chinese, ".zh.md", ".md")
	for _, name := range append(quoted.FindAllString(english, -1), key.FindAllString(english, -1)...) {
		if !strings.Contains(chinese, name) {
			t.Errorf("%s lacks %s in Chinese: %s", where, name, chinese)
		}
	}
}

func inChinese(t *testing.T, where, text string) {
	t.Helper()
	if !strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Han, r) }) {
		t.Errorf("%s is not in Chinese: %q", where, text)
	}
	if english := prose.FindString(quoted.ReplaceAllString(text, "")); english != "" {
		t.Errorf("%s has English words, %q: %s", where, english, text)
	}
}
