// Package page answers which commands a page of the manual has people type, and on which
// hosts. It runs none of them. The one rule: a command leaves here as it stands there.
package page

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// A Block is what is typed on one host, or on several alike.
type Block struct {
	Line     int // of the page
	Hosts    []string
	Commands []string // a continued line is one with what it continues
}

// on is the first line of a block: "# on db1, db2 and db3".
var on = regexp.MustCompile(`^# on ([a-z0-9]+(?:, [a-z0-9]+)*(?: and [a-z0-9]+)?)$`)

// Blocks returns all blocks that are marked as sh, in order. Each has to say where it is
// typed.
func Blocks(markdown string) ([]Block, error) {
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
				errs = append(errs, fmt.Errorf("line %d: a block without a command", b.Line))
			}
			inside, continued = false, false

		case continued:
			b.Commands[len(b.Commands)-1] += "\n" + line
			continued = strings.HasSuffix(line, `\`)
		case b.Hosts == nil:
			said := on.FindStringSubmatch(line)
			if said == nil {
				errs = append(errs, fmt.Errorf("line %d: %q does not say on which hosts: write \"# on db1 and db2\"", i+1, line))
				said = []string{"", "?"}
			}
			b.Hosts = strings.Split(strings.ReplaceAll(said[1], " and ", ", "), ", ")

		case line == "" || strings.HasPrefix(line, "#"):
		default:
			b.Commands = append(b.Commands, line)
			continued = strings.HasSuffix(line, `\`)
		}
	}

	if inside {
		errs = append(errs, fmt.Errorf("line %d: a block without an end", blocks[len(blocks)-1].Line))
	}
	return blocks, errors.Join(errs...)
}
