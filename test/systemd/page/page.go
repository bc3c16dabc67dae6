// Package page extracts the shell commands from a page of the manual, together with the hosts that
// they run on. It returns the commands verbatim and does not run them.
package page

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// A Block is a list of commands that run on one or more hosts.
type Block struct {
	Line     int // line number in the page
	Hosts    []string
	Commands []string // a command includes its continuation lines
}

// hostsLinePattern matches the first line of a block, such as "# on db1, db2 and db3".
var hostsLinePattern = regexp.MustCompile(`^# on ([a-z0-9]+(?:, [a-z0-9]+)*(?: and [a-z0-9]+)?)$`)

// ParseSection returns the sh code blocks below a second-level heading.
func ParseSection(markdown, heading string) ([]Block, error) {
	start := strings.Index(markdown, "\n## "+heading+"\n") + 1
	if start == 0 {
		return nil, fmt.Errorf("the page has no section %q", heading)
	}
	section, _, _ := strings.Cut(markdown[start:], "\n## ")
	padding := strings.Repeat("\n", strings.Count(markdown[:start], "\n")) // keeps the line numbers
	return ParseBlocks(padding + section)
}

// ParseBlocks returns all sh code blocks in order. Each block must begin with a comment that names
// its hosts.
func ParseBlocks(markdown string) ([]Block, error) {
	var blocks []Block
	var errs []error
	inside, continued := false, false
	for i, line := range strings.Split(markdown, "\n") {
		if !inside {
			if line == "```sh" {
				inside, blocks = true, append(blocks, Block{Line: i + 1})
			}
			continue
		}

		b := &blocks[len(blocks)-1]
		switch {
		case line == "```":
			if len(b.Commands) == 0 {
				errs = append(errs, fmt.Errorf("line %d: code block has no command", b.Line))
			}
			inside, continued = false, false

		case continued:
			b.Commands[len(b.Commands)-1] += "\n" + line
			continued = strings.HasSuffix(line, `\`)
		case b.Hosts == nil:
			match := hostsLinePattern.FindStringSubmatch(line)
			if match == nil {
				errs = append(errs, fmt.Errorf("line %d: %q does not name the hosts: begin the block with a line such as \"# on db1 and db2\"", i+1, line))
				match = []string{"", "?"}
			}
			b.Hosts = strings.Split(strings.ReplaceAll(match[1], " and ", ", "), ", ")

		case line == "" || strings.HasPrefix(line, "#"):
		default:
			b.Commands = append(b.Commands, line)
			continued = strings.HasSuffix(line, `\`)
		}
	}

	if inside {
		errs = append(errs, fmt.Errorf("line %d: code block is not closed", blocks[len(blocks)-1].Line))
	}
	return blocks, errors.Join(errs...)
}
