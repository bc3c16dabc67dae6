package internal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestTranslationsSayWhatTheEnglishPagesSay compares each page in Chinese with its English
// one in what needs no translation: commands, headings and links. Whoever changes one of the
// two is told to change the other.
func TestTranslationsSayWhatTheEnglishPagesSay(t *testing.T) {
	compared := 0
	for _, page := range pages(t) {
		if !strings.HasSuffix(page, ".zh.md") {
			continue
		}
		compared++
		english := original(page)
		for _, d := range differences(outlineOf(t, english, read(t, english)), outlineOf(t, page, read(t, page))) {
			t.Errorf("%s is not as %s: %s", page, english, d)
		}
	}
	if compared < 3 {
		t.Errorf("only %d translations were found", compared)
	}
}

func TestATranslationThatLacksSomethingIsFound(t *testing.T) {
	const page = "../docs/install.md"
	text := read(t, page)
	whole := outlineOf(t, page, text)
	for name, change := range map[string][2]string{
		"another command":          {"baton status --wait", "baton status"},
		"a command less":           {"baton setup db3\n", ""},
		"a heading less":           {"\n## Upgrade\n", "\n"},
		"a heading of less weight": {"\n## Upgrade\n", "\n### Upgrade\n"},
		"another page":             {"(clients.md)", "(guarantees.md)"},
		"another heading of it":    {"(operate.md#add-and-remove-nodes)", "(operate.md#backups)"},
	} {
		changed := strings.Replace(text, change[0], change[1], 1)
		if changed == text {
			t.Errorf("%s: the page has no %q to try it with", name, change[0])
		}
		if len(differences(whole, outlineOf(t, page, changed))) == 0 {
			t.Errorf("%s: nobody would notice", name)
		}
	}

	if d := differences(whole, outlineOf(t, page, strings.ReplaceAll(text, "# on db1\n", "# 在 db1 上\n"))); len(d) > 0 {
		t.Errorf("a comment may be translated, and is told of: %s", d)
	}
}

// section is a part of a page, from one heading to the next, without its words.
type section struct {
	heading  string
	level    int
	commands []string // lines of its blocks of code, without comments
	links    []string // sorted, as a sentence may have them in another order
}

// differences says in which sections two pages are not the same.
func differences(a, b []section) (found []string) {
	if len(a) != len(b) {
		found = append(found, fmt.Sprintf("%d headings, and not %d", len(b), len(a)))
	}
	for i := range min(len(a), len(b)) {
		where := fmt.Sprintf("%q (%q)", b[i].heading, a[i].heading)
		if a[i].level != b[i].level {
			found = append(found, fmt.Sprintf("%s is a heading of level %d, and not %d", where, b[i].level, a[i].level))
		}
		if !slices.Equal(a[i].commands, b[i].commands) {
			found = append(found, fmt.Sprintf("%s has the commands\n%s\nand not\n%s", where, strings.Join(b[i].commands, "\n"),
				strings.Join(a[i].commands, "\n")))
		}
		if !slices.Equal(a[i].links, b[i].links) {
			found = append(found, fmt.Sprintf("%s has the links %q, and not %q", where, b[i].links, a[i].links))
		}
	}
	return found
}

var (
	headingLine = regexp.MustCompile(`^(#+) +(.*)$`)
	linkTarget  = regexp.MustCompile(`\]\(([^)\s]*)\)`)
	codeComment = regexp.MustCompile(`(^|\s+)#.*$`)
)

// outlineOf splits a page into its sections. Code is between fences, or four spaces in.
func outlineOf(t *testing.T, page, text string) []section {
	t.Helper()
	all := []section{{}}
	fenced := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		now := &all[len(all)-1]
		switch heading := headingLine.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "```"):
			fenced = !fenced
			now.commands = append(now.commands, line)
		case fenced || strings.HasPrefix(line, "    "):
			if code := codeComment.ReplaceAllString(line, ""); strings.TrimSpace(code) != "" {
				now.commands = append(now.commands, code)
			}
		case heading != nil:
			all = append(all, section{heading: heading[2], level: len(heading[1])})
		default:
			for _, link := range linkTarget.FindAllStringSubmatch(line, -1) {
				now.links = append(now.links, meant(t, page, link[1]))
			}
		}
	}

	for _, s := range all {
		slices.Sort(s.links)
	}
	return all
}

// meant is what a link leads to, the same in every language: the English page, and the
// number of the heading in it.
func meant(t *testing.T, page, link string) string {
	t.Helper()
	if strings.Contains(link, "://") {
		return link
	}
	file, heading, _ := strings.Cut(link, "#")
	target := page
	if file != "" {
		target = filepath.Join(filepath.Dir(page), file)
	}
	if translated := strings.TrimSuffix(target, ".md") + ".zh.md"; strings.HasSuffix(page, ".zh.md") &&
		translated != page {
		if _, err := os.Stat(translated); err == nil {
			t.Errorf("%s: %s is there in Chinese, too: %s", page, link, filepath.Base(translated))
		}
	}

	if heading == "" {
		return original(target)
	}
	return fmt.Sprintf("%s, heading %d", original(target), slices.Index(anchors(t, target), heading))
}

func original(page string) string { return strings.Replace(page, ".zh.md", ".md", 1) }
