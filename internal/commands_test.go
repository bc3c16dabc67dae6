package internal_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab/labcli"
)

// TestDocs_BatonCommandsAreValid checks every baton command line in the documentation, in code
// blocks and inline, against the existing commands, flags and arguments.
func TestDocs_BatonCommandsAreValid(t *testing.T) {
	checked := 0
	for _, page := range docPages(t) {
		for _, command := range extractCommands(readFile(t, page)) {
			if filepath.Base(command.words[0]) != "baton" {
				continue
			}
			checked++
			if err := validateCommand(command); err != nil {
				t.Errorf("%s: %s: %v", page, strings.Join(command.words, " "), err)
			}
		}
	}
	if checked < 150 {
		t.Errorf("only %d command lines were found", checked)
	}
}

// TestDocs_MakeAndGoTestCommandsExist checks that the make targets, packages and tests in the
// documentation's commands exist.
func TestDocs_MakeAndGoTestCommandsExist(t *testing.T) {
	checked := 0
	for _, page := range docPages(t) {
		for _, command := range extractCommands(readFile(t, page)) {
			switch words := command.words; {
			case words[0] == "make" && len(words) > 1:
				checked++
				if !hasMakeTarget(t, words[1]) {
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

func TestValidateCommand_DetectsInvalidCommands(t *testing.T) {
	for _, line := range []string{
		"baton switch --to db2", "baton switchover --node db2", "baton rejoin db1 db2", "baton maintenance db3",
		"baton lab bench --runs often", "baton status db1",
	} {
		for _, page := range []string{"Type `" + line + "`.", "```sh\n" + line + "\n```",
			"    true && " + line + " | jq .   # now"} {
			found := extractCommands(page)
			if !slices.ContainsFunc(found, func(c docCommand) bool { return c.words[0] == "baton" && validateCommand(c) != nil }) {
				t.Errorf("the invalid command in %q was not detected: %+v", page, found)
			}
		}
	}
}

func TestCommands_KeepNamesAndFlagsOfReleasedVersions(t *testing.T) {
	for line := range strings.Lines(readFile(t, "testdata/released_commands.txt")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		path, _, _ := strings.Cut(strings.TrimSpace(line), " -")
		cmd, unknown, err := findCommand(strings.Fields(path)[1:])
		if err != nil || len(unknown) > 0 {
			t.Errorf("`%s` no longer exists", path)
			continue
		}
		flags := cmd.Flags()
		flags.AddFlagSet(cmd.PersistentFlags())
		flags.AddFlagSet(cmd.InheritedFlags())
		for _, word := range strings.Fields(line[len(path):]) {
			name, takesValue := strings.CutSuffix(strings.TrimLeft(word, "-"), "=")
			flag := flags.Lookup(name)
			if len(name) == 1 {
				flag = flags.ShorthandLookup(name)
			}
			if flag == nil || takesValue != (flag.NoOptDefVal == "") {
				t.Errorf("`%s` no longer accepts %s", path, word)
			}
		}
	}
}

// docCommand is a command from the documentation: a full command line in a code block, or an inline
// mention.
type docCommand struct {
	words       []string
	inCodeBlock bool
}

// findCommand returns the command that the arguments of baton select, and the remaining arguments.
func findCommand(words []string) (*cobra.Command, []string, error) {
	program := cli.CommandTree()
	if len(words) > 0 && words[0] == "lab" {
		program, words = labcli.Commands(), words[1:]
	}
	cmd, rest, err := program.Find(words)
	if err == nil {
		cmd.InitDefaultHelpFlag()
		cmd.InitDefaultVersionFlag()
	}
	return cmd, rest, err
}

// validateCommand parses a command line as the program does, without running it.
func validateCommand(c docCommand) error {
	cmd, rest, err := findCommand(c.words[1:])
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	args := cmd.Flags().Args()
	if !c.inCodeBlock && len(args) == 0 { // an inline mention such as `baton rejoin` may omit the arguments
		return nil
	}
	return cmd.ValidateArgs(args)
}

// hasMakeTarget reports whether the Makefile, or the script behind one of its pattern rules, has the target.
func hasMakeTarget(t *testing.T, target string) bool {
	file, pattern := "Makefile", regexp.QuoteMeta(target)+":"
	switch kind, name, hasName := strings.Cut(regexp.QuoteMeta(target), "-"); {
	case hasName && kind == "test":
		file, pattern = "scripts/test.sh", "suite_"+name+`\(`
	case hasName && kind == "bench":
		file, pattern = "scripts/bench.sh", `(\w+ \| )*`+name+`(\)| \|)`
	}
	return regexp.MustCompile(`(?m)^` + pattern).MatchString(readFile(t, "../"+file))
}

func TestMakefile_KeepsTargetsOfReleasedManuals(t *testing.T) {
	for target := range strings.FieldsSeq(`build demo docs install packages page release sim sim-mutants
		test test-all test-layouts test-load test-system bench-clients bench-evacuation bench-fleet bench-idle bench-load
		bench-service bench-shared bench-sites bench-stock bench-switchover bench-systemd bench-web`) {
		if !hasMakeTarget(t, target) {
			t.Errorf("the Makefile has no target %s", target)
		}
	}
}

// checkGoTest checks that the package of a go test command exists, and the tests or benchmarks that
// it selects.
func checkGoTest(t *testing.T, page string, args []string) {
	t.Helper()
	var dir string
	for i, a := range args {
		if strings.HasPrefix(a, "./") {
			dir = filepath.Join("..", strings.TrimSuffix(a, "..."))
		}
		if i == 0 || !slices.Contains([]string{"-run", "-bench"}, args[i-1]) || a == "^$" || a == "." || a == "XXX" {
			continue
		}
		if !hasMatchingTest(t, args, a) {
			t.Errorf("%s: go test %s: no test or benchmark matches %s", page, strings.Join(args, " "), a)
		}
	}

	if strings.HasSuffix(dir, "/e2e") && !strings.Contains(strings.Join(args, " "), "-tags lab") {
		t.Errorf("%s: go test %s runs no test without -tags lab", page, strings.Join(args, " "))
	}
	if _, err := os.Stat(dir); dir == "" || err != nil {
		t.Errorf("%s: go test %s: there is no such package", page, strings.Join(args, " "))
	}
}

func hasMatchingTest(t *testing.T, args []string, pattern string) bool {
	t.Helper()
	name := regexp.MustCompile(`(?m)^func \w*(?:` + strings.Trim(pattern, "^$") + `)`)
	for _, a := range args {
		files, _ := filepath.Glob(filepath.Join("..", a, "*_test.go"))
		if strings.HasPrefix(a, "./") && slices.ContainsFunc(files,
			func(f string) bool { return name.MatchString(readFile(t, f)) }) {
			return true
		}
	}
	return false
}

var (
	codeSpan      = regexp.MustCompile("`([^`]+)`")
	shellWord     = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'";|&<>])+|[;|&<>]+`)
	envAssignment = regexp.MustCompile(`^[A-Z_]+=`)
)

// extractCommands returns the simple commands in a page's code blocks and inline code spans.
func extractCommands(page string) (found []docCommand) {
	var sentences strings.Builder
	fenced := false
	for line := range strings.Lines(strings.ReplaceAll(page, "\\\n", " ")) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fenced = !fenced
		case fenced, strings.HasPrefix(line, "    "):
			found = append(found, splitShellLine(codeComment.ReplaceAllString(strings.TrimSpace(line), ""), true)...)
		default:
			sentences.WriteString(line)
		}
	}

	for _, span := range codeSpan.FindAllStringSubmatch(sentences.String(), -1) {
		found = append(found, splitShellLine(span[1], false)...)
	}
	return found
}

// splitShellLine splits a line into simple commands at shell operators. It removes quotes and
// leading variable assignments.
func splitShellLine(line string, inCodeBlock bool) (found []docCommand) {
	var words []string
	end := func() {
		if len(words) > 0 {
			found = append(found, docCommand{words, inCodeBlock})
		}
		words = nil
	}

	for _, w := range shellWord.FindAllString(line, -1) {
		switch {
		case strings.ContainsAny(w[:1], ";|&<>"):
			end()
		case len(words) > 0 || !envAssignment.MatchString(w):
			words = append(words, strings.NewReplacer("'", "", `"`, "").Replace(w))
		}
	}

	end()
	return found
}
