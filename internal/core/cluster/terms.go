package cluster

import (
	"fmt"
	"strings"
)

// Terms adapts Baton's messages to a kind of cluster. Messages are written for a database, and the
// zero value leaves them unchanged.
type Terms struct{ service bool }

// serviceTerms maps the terms of a database cluster to those of a service. The first match wins, so
// a phrase precedes the words that it begins with.
func serviceTerms() [][2]string {
	return [][2]string{
		{"a primary", "an active node"},
		{"primary role", "active role"},
		{"primary", "active node"},
		{"primaries", "active nodes"},
		{"replica", "standby node"},
		{"replicas", "standby nodes"},
		{"database server", "service"},
		{"database", "service"},
		{"server", "service"},
		{"servers", "services"},
		{"data node", "service node"},
		{"data nodes", "service nodes"},
	}
}

// TermsFor returns the terms of a service cluster or of a database cluster.
func TermsFor(service bool) Terms { return Terms{service} }

// Terms returns the terms for messages about this cluster.
func (s Settings) Terms() Terms { return TermsFor(s.Service) }

// PrimaryRole returns the name of the role of the node that serves clients.
func (t Terms) PrimaryRole() string { return t.Pick("primary", "active") }

// ReplicaRole returns the name of the role of a node that can take over.
func (t Terms) ReplicaRole() string { return t.Pick("replica", "standby") }

// Pick returns one of two messages, for the few that differ in more than their terms.
func (t Terms) Pick(forDatabase, forService string) string {
	if t.service {
		return forService
	}
	return forDatabase
}

// Sprintf formats a message in these terms. Only the format is reworded, so the user's text and
// node names in args stay unchanged.
func (t Terms) Sprintf(format string, args ...any) string {
	return fmt.Sprintf(t.Text(format), args...)
}

// Text returns a message in these terms. The message must not contain text of the user. Only whole
// words are replaced, so reason codes, configuration keys, flags and paths stay unchanged.
func (t Terms) Text(message string) string {
	if !t.service {
		return message
	}
	var b strings.Builder
	for rest := message; rest != ""; {
		from, to := nextTerm(rest)
		b.WriteString(to)
		rest = rest[len(from):]
	}
	return b.String()
}

// nextTerm returns the term, other word or single character with which text begins, and its
// replacement for a service.
func nextTerm(text string) (from, to string) {
	for _, term := range serviceTerms() {
		n := len(term[0])
		if len(text) < n || text[0]|0x20 != term[0][0] || text[1:n] != term[0][1:] || wordLength(text[n:]) > 0 {
			continue
		}
		if text[0] != term[0][0] { // the term begins a sentence
			return text[:n], strings.ToUpper(term[1][:1]) + term[1][1:]
		}
		return term[0], term[1]
	}
	word := text[:max(wordLength(text), 1)]
	return word, word
}

// wordLength returns the length of the word with which text begins. Punctuation that is followed
// by a letter is part of a word, as in server.port and primary-hung.
func wordLength(text string) int {
	isLetter := func(i int) bool { return i < len(text) && 'a' <= text[i]|0x20 && text[i]|0x20 <= 'z' }
	n := 0
	for isLetter(n) || isLetter(n+1) && strings.ContainsRune("-_./", rune(text[n])) {
		n++
	}
	return n
}
