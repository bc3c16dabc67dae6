package client

import (
	"slices"
	"strings"
)

// effect is the worst-case effect of a request on stored data.
type effect int

const (
	// effectUnknown covers everything that is not on the allow list of classify: procedures,
	// compound statements, EXECUTE, DDL, LOAD DATA, executable comments and multi-statement
	// requests. Such a request can commit at any point, and can begin or end a transaction.
	effectUnknown effect = iota
	// effectNone is a ping, or the preparation of a statement.
	effectNone
	// effectRead is a single statement that changes at most the session.
	effectRead
	// effectWrite is a single statement that cannot commit an enclosing transaction. A
	// read-only server rejects it as a whole.
	effectWrite
	// effectCommit commits the open transaction, if there is one, and writes nothing itself.
	effectCommit
	// effectRollback rolls the open transaction back.
	effectRollback
)

// statement is the classification of a request's SQL text.
type statement struct {
	effect effect
	// targets are the names that precede the values and conditions of a write. They include
	// the tables that it names as its destination, and their schemas.
	targets []string
}

// classify determines the effect of a request. multi reports whether the connection accepts several
// statements in one request.
func classify(query string, multi bool) statement {
	s := scanner{rest: query, multi: multi}
	verb := s.next()
	for verb.is("(") {
		verb = s.next()
	}

	var result statement
	switch {
	case verb.is("INSERT", "REPLACE", "UPDATE", "DELETE"):
		result = statement{effectWrite, scanTargets(&s)}
	case verb.is("SELECT", "WITH", "VALUES", "TABLE", "DO", "SHOW", "EXPLAIN", "DESCRIBE", "DESC", "SET", "USE",
		"SAVEPOINT", "RELEASE"):
		result = classifyRead(&s, verb)
	case verb.is("COMMIT"):
		result.effect = effectCommit
	case verb.is("BEGIN"):
		if next := s.next(); next.kind == tokenEnd || next.is("WORK") && s.next().kind == tokenEnd {
			result.effect = effectCommit // anything else is a compound statement
		}
	case verb.is("START"):
		if s.next().is("TRANSACTION") {
			result.effect = effectCommit
		}
	case verb.is("ROLLBACK"):
		result.effect = effectRollback
		if next := s.next(); next.is("TO") || next.is("WORK") && s.next().is("TO") {
			result.effect = effectRead // the transaction continues from a savepoint
		}
	}

	for s.next().kind != tokenEnd {
	}
	if s.opaque {
		return statement{effect: effectUnknown}
	}
	return result
}

// scanTargets returns the names between the verb of a write and its values or conditions.
func scanTargets(s *scanner) (names []string) {
	depth := 0
	for t := s.next(); t.kind != tokenEnd; t = s.next() {
		switch {
		case t.is("("):
			depth++
		case t.is(")"):
			depth--
		case depth > 0:
		case t.is("VALUES", "SET", "SELECT", "WHERE"):
			return names
		case t.isName():
			names = append(names, t.text)
		}
	}
	return names
}

// classifyRead examines a statement whose verb does not write, for the parts that can.
func classifyRead(s *scanner, verb token) statement {
	result := statement{effect: effectRead}
	isSet, commits, qualified := verb.is("SET"), false, false
	for previous, t := verb, s.next(); t.kind != tokenEnd; previous, t = t, s.next() {
		switch {
		case t.is("OUTFILE", "DUMPFILE"),
			isSet && t.is("GLOBAL", "PERSIST", "PERSIST_ONLY", "PASSWORD", "ROLE", "RESOURCE", "STATEMENT"):
			return statement{effect: effectUnknown}
		case isSet && t.isName() && strings.EqualFold(t.text, "autocommit"):
			commits = true
		case t.is("UPDATE", "DELETE", "INSERT") && !previous.is("FOR"): // WITH … UPDATE
			result = statement{effectWrite, scanTargets(s)}
		case t.is("(") && previous.isName() && (qualified || !previous.is(builtinNames...)):
			result.effect = effectWrite // a stored function can write, but cannot commit
		}
		qualified = previous.is(".")
	}

	switch {
	case commits && result.effect == effectWrite:
		result.effect = effectUnknown
	case commits:
		result.effect = effectCommit
	}
	return result
}

// builtinNames are the keywords and common built-in functions that precede a parenthesis. Any other
// name in that position is treated as a stored function.
var builtinNames = strings.Fields(`SELECT FROM WHERE JOIN ON USING AND OR NOT IN EXISTS AS BY HAVING UNION ALL ANY DISTINCT
	OVER WHEN THEN ELSE LIKE BETWEEN VALUES ROW INDEX KEY COUNT SUM MIN MAX AVG GROUP_CONCAT ROW_NUMBER COALESCE IF IFNULL
	NULLIF CAST CONVERT CHAR DECIMAL CONCAT LOWER UPPER LENGTH SUBSTRING TRIM REPLACE ROUND ABS GREATEST LEAST NOW DATE
	DATE_ADD DATE_SUB DATE_FORMAT UNIX_TIMESTAMP JSON_EXTRACT JSON_UNQUOTE UUID VERSION DATABASE CONNECTION_ID
	LAST_INSERT_ID SLEEP`)

type tokenKind int

const (
	tokenEnd    tokenKind = iota
	tokenWord             // a keyword, an unquoted name or a number
	tokenQuoted           // a name in backticks or double quotes
	tokenString
	tokenSymbol
)

type token struct {
	kind tokenKind
	text string // without quotes
}

// is reports whether t is one of the given keywords or symbols.
func (t token) is(words ...string) bool {
	return (t.kind == tokenWord || t.kind == tokenSymbol) &&
		slices.ContainsFunc(words, func(w string) bool { return len(w) == len(t.text) && strings.EqualFold(w, t.text) })
}

func (t token) isName() bool { return t.kind == tokenWord || t.kind == tokenQuoted }

// scanner splits the first statement of a request into tokens.
type scanner struct {
	rest  string
	multi bool // a semicolon in rest could begin another statement
	// opaque is set if the request contains, or could contain, SQL that next did not return.
	opaque bool
}

// next returns the next token, or tokenEnd after the first statement.
func (s *scanner) next() token {
	s.skipComments()
	if s.rest == "" {
		return token{}
	}
	switch c := s.rest[0]; {
	case c == ';':
		s.rest = s.rest[1:]
		if s.skipComments(); s.rest != "" {
			s.markOpaque()
		}
		return token{}
	case c == '\'':
		return s.scanQuoted(tokenString)
	case c == '"' || c == '`':
		return s.scanQuoted(tokenQuoted)
	case !isWordByte(c):
		return s.take(tokenSymbol, 1)
	}
	n := 1
	for n < len(s.rest) && isWordByte(s.rest[n]) {
		n++
	}
	if s.rest[n-1] >= 0x80 && strings.HasPrefix(s.rest[n:], "`") {
		s.noteAmbiguousQuote()
	}
	return s.take(tokenWord, n)
}

func (s *scanner) take(kind tokenKind, n int) token {
	t := token{kind, s.rest[:n]}
	s.rest = s.rest[n:]
	return t
}

// scanQuoted reads up to the closing quote. A doubled quote yields two tokens, which is harmless.
func (s *scanner) scanQuoted(kind tokenKind) token {
	quote := s.rest[0]
	for i := 1; i < len(s.rest); i++ {
		switch c := s.rest[i]; {
		case c == '\\' && quote != '`':
			s.noteAmbiguousQuote()
			i++
		case c == quote:
			if quote == '`' && s.rest[i-1] >= 0x80 {
				s.noteAmbiguousQuote()
			}
			t := token{kind, s.rest[1:i]}
			s.rest = s.rest[i+1:]
			return t
		}
	}
	s.markOpaque()
	return token{}
}

// noteAmbiguousQuote is called where the end of a quoted text depends on the session: on sql_mode
// for a backslash, and on the character set for a backtick that can be the second byte of a
// character. From there on, any semicolon could separate two statements.
func (s *scanner) noteAmbiguousQuote() {
	if s.multi && strings.Contains(strings.TrimRight(s.rest, "; \t\r\n"), ";") {
		s.opaque = true
	}
	s.multi = false // the rest has been checked
}

// skipComments skips white space and comments.
func (s *scanner) skipComments() {
	for s.rest != "" {
		switch r := s.rest; {
		case r[0] <= ' ':
			s.rest = r[1:]
		case r[0] == '#', strings.HasPrefix(r, "--") && (len(r) == 2 || r[2] <= ' ' || r[2] == 0x7f):
			_, s.rest, _ = strings.Cut(r, "\n")
		case strings.HasPrefix(r, "/*!"), strings.HasPrefix(r, "/*M!"): // the server executes these
			s.markOpaque()
		case strings.HasPrefix(r, "/*"):
			var closed bool
			if _, s.rest, closed = strings.Cut(r[2:], "*/"); !closed {
				s.markOpaque()
			}
		default:
			return
		}
	}
}

func (s *scanner) markOpaque() { s.rest, s.opaque = "", true }

func isWordByte(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}
