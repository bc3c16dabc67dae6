// Package redact removes secrets and row values from text that comes from outside Baton:
// server errors, client statements, command output and URLs.
//
// Callers redact where the text enters the program, so that the store, the history,
// notifications and the log never hold the original.
package redact

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Placeholder is the text that is shown in place of a secret.
const Placeholder = "(secret)"

// credentialName matches the names under which credentials are usually passed.
const credentialName = `[\w.-]*(?:password|passwd|pwd|secret|token|api[_-]?key|access[_-]?key)`

// credentialPatterns have two groups: the context, which is kept, and the credential. A value
// that starts with "{" is a template such as {{secret}}, and is not matched.
var credentialPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(://[^\s/:@]*:)([^\s/]+)@`),
	regexp.MustCompile(`(?i)(\bauthorization:\s*(?:bearer|basic|token)\s+)([^\s'",{\]][^\s'",\]]*)`),
	regexp.MustCompile(`(?i)(\bauthorization:\s*)([^\s'",{\]]{7,})`),
	regexp.MustCompile(`(?i)(\b\w+-` + credentialName + `:\s*)([^\s'",{\]][^\s'",\]]*)`),
	regexp.MustCompile(`(?i)(` + credentialName + `(?:=|"\s*:\s*)")([^"{][^"]*)`),
	regexp.MustCompile(`(?i)((?:` + credentialName + `=|identified\s+by\s+)')([^'{][^']*)`),
	regexp.MustCompile(`(?i)(` + credentialName + `=)([^\s'"&{][^\s'"&]*)`),
}

// RemoveCredentials replaces the credentials that can be recognized from their context: the
// password in a URL, the value of an authorization header, and values such as password=… or
// "token": "…".
func RemoveCredentials(text string) string {
	for _, pattern := range credentialPatterns {
		for _, m := range slices.Backward(pattern.FindAllStringSubmatchIndex(text, -1)) {
			text = text[:m[4]] + Placeholder + text[m[5]:]
		}
	}
	return text
}

// HasCredentials reports whether RemoveCredentials would change the text.
func HasCredentials(text string) bool { return RemoveCredentials(text) != text }

// Secrets replaces the given secrets and all credentials that RemoveCredentials recognizes.
func Secrets(text string, secrets []string) string {
	// Replace the longest secret first, because one secret may contain another.
	byLength := slices.SortedFunc(slices.Values(secrets), func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, s := range byLength {
		if s != "" {
			pairs = append(pairs, s, Placeholder)
		}
	}
	return RemoveCredentials(strings.NewReplacer(pairs...).Replace(text))
}

// statementHead matches leading comments, then the keywords, names and operators of a statement
// up to its first literal or comment.
var statementHead = regexp.MustCompile("^(?s:\\s*/\\*.*?\\*/)*((?:[\\pL_][\\pL\\pN_$]*|`[^`]*`|[\\s.,()*=<>@])*)")

// StatementWithoutLiterals returns the start of an SQL statement on one line, up to its first
// literal or comment: "UPDATE shop.orders SET note = …".
func StatementWithoutLiterals(sql string) string {
	const maxRunes = 100
	m := statementHead.FindStringSubmatch(sql)
	head := []rune(strings.Join(strings.Fields(m[1]), " "))
	if len(m[0]) == len(sql) && len(head) <= maxRunes {
		return string(head)
	}
	return strings.TrimSpace(string(head[:min(len(head), maxRunes)]) + " …")
}
