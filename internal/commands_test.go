package internal_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab/labcli"
)

// TestThePagesTypeWhatTheCommandLineTakes holds every command line of baton in the pages,
// in blocks of code and in sentences, against the commands, flags and arguments there are.
func TestThePagesTypeWhatTheCommandLineTakes(t *testing.T) {
	checked := 0
	for _, page := range pages(t) {
		for _, command := range commandsOf(read(t, page)) {
			if filepath.Base(command.words[0]) != "baton" {
				continue
			}
			checked++
			if err := understood(command); err != nil {
				t.Errorf("%s: %s: %v", page, strings.Join(command.words, " "), err)
			}
		}
	}
	if checked < 150 {
		t.Errorf("only %d command lines were found", checked)
	}
}

// TestThePagesMakeWhatCanBeMade does the same for make and go test, which measure and try
// what the pages tell of.
func TestThePagesMakeWhatCanBeMade(t *testing.T) {
	targets, checked := read(t, "../Makefile"), 0
	for _, page := range pages(t) {
		for _, command := range commandsOf(read(t, page)) {
			switch words := command.words; {
			case words[0] == "make" && len(words) > 1:
				checked++
				if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(words[1]) + `:`).MatchString(targets) {
					t.Errorf("%s: the Makefile has no target %s", page, words[1])
				}
			case words[0] == "go" && len(words) > 2 && words[1] == "test":
				checked++
				checkGoTest(t, page, words[2:])
			}
		}
	}

	if checked < 20 {
		t.Errorf("only %d command lines were found", checked)
	}
}

func TestACommandLineThatIsWrongIsFound(t *testing.T) {
	for _, line := range []string{
		"baton switch --to db2", "baton switchover --node db2", "baton rejoin db1 db2", "baton maintenance db3",
		"baton lab bench --runs often", "baton status db1",
	} {
		for _, page := range []string{"Type `" + line + "`.", "```sh\n" + line + "\n```",
			"    true && " + line + " | jq .   # now"} {
			found := commandsOf(page)
			if !slices.ContainsFunc(found, func(c command) bool { return c.words[0] == "baton" && understood(c) != nil }) {
				t.Errorf("nobody would notice in %q: %+v", page, found)
			}
		}
	}
}

// A command is what a page has people type, or only the name of it in a sentence.
type command struct {
	words []string
	typed bool
}

// understood parses a command line as the program does, up to where it would act.
func understood(c command) error {
	program, words := cli.Commands(), c.words[1:]
	if len(words) > 0 && words[0] == "lab" {
		program, words = labcli.Commands(), words[1:]
	}
	cmd, rest, err := program.Find(words)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	args := cmd.Flags().Args()
	if !c.typed && len(args) == 0 { // "`baton rejoin` is refused": nobody is to type just that
		return nil
	}
	return cmd.ValidateArgs(args)
}

// checkGoTest looks for the package of a command line and for the tests or benchmarks that
// it runs.
func checkGoTest(t *testing.T, page string, args []string) {
	t.Helper()
	var dir string
	for i, a := range args {
		if strings.HasPrefix(a, "./") {
			dir = filepath.Join("..", a)
		}
		if i == 0 || !slices.Contains([]string{"-run", "-bench"}, args[i-1]) || a == "^$" || a == "." || a == "XXX" {
			continue
		}
		if !testMatches(t, args, a) {
			t.Errorf("%s: go test %s: nothing there is called %s", page, strings.Join(args, " "), a)
		}
	}

	if _, err := os.Stat(dir); dir == "" || err != nil {
		t.Errorf("%s: go test %s: there is no such package", page, strings.Join(args, " "))
	}
}

func testMatches(t *testing.T, args []string, pattern string) bool {
	t.Helper()
	name := regexp.MustCompile(`(?m)^func \w*(?:` + strings.Trim(pattern, "^$") + `)`)
	for _, a := range args {
		files, _ := filepath.Glob(filepath.Join("..", a, "*_test.go"))
		if strings.HasPrefix(a, "./") && slices.ContainsFunc(files,
			func(f string) bool { return name.MatchString(read(t, f)) }) {
			return true
		}
	}
	return false
}

var (
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'";|&<>])+|[;|&<>]+`)
	variable  = regexp.MustCompile(`^[A-Z_]+=`)
)

// commandsOf returns the words of each simple command in a page: of every line of its
// blocks of code, and of what is set as code within its sentences.
func commandsOf(page string) (found []command) {
	var sentences strings.Builder
	fenced := false
	for line := range strings.Lines(strings.ReplaceAll(page, "\\\n", " ")) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fenced = !fenced
		case fenced, strings.HasPrefix(line, "    "):
			found = append(found, simpleCommands(codeComment.ReplaceAllString(strings.TrimSpace(line), ""), true)...)
		default:
			sentences.WriteString(line)
		}
	}

	for _, span := range codeSpan.FindAllStringSubmatch(sentences.String(), -1) {
		found = append(found, simpleCommands(span[1], false)...)
	}
	return found
}

// simpleCommands takes a line apart at what joins commands. Quotes go, and so do the
// variables before a command.
func simpleCommands(line string, typed bool) (found []command) {
	var words []string
	end := func() {
		if len(words) > 0 {
			found = append(found, command{words, typed})
		}
		words = nil
	}

	for _, w := range shellWord.FindAllString(line, -1) {
		switch {
		case strings.ContainsAny(w[:1], ";|&<>"):
			end()
		case len(words) > 0 || !variable.MatchString(w):
			words = append(words, strings.NewReplacer("'", "", `"`, "").Replace(w))
		}
	}

	end()
	return found
}
