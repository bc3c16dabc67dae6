// Package shellquote formats commands that an operator can paste into a POSIX shell.
package shellquote

import (
	"regexp"
	"slices"
	"strings"
)

var plainWordPattern = regexp.MustCompile(`^[\w@%+:,./=-]+$`)

// Join returns a command line that the shell splits into the given words.
func Join(words ...string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		isAssignment := i == 0 && strings.Contains(word, "=")
		if isAssignment || !plainWordPattern.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
