package client

import (
	"slices"
	"strings"
)

// statementEffect is the worst-case effect of a request on stored data.
type statementEffect int

const (
	// effectUnknown covers everything that is not on the allow list of classifyStatement:
	// procedures, compound statements, EXECUTE, DDL, LOAD DATA, executable comments and
	// multi-statement requests. Such a request can commit at any point, and can begin or end a
	// transaction.
	effectUnknown statementEffect = iota
	// effectNone is the effect of a ping, or of preparing a statement.
	effectNone
	// effectRead is the effect of a single statement that changes no stored data. The statement may
	// change the session.
	effectRead
	// effectWrite is the effect of a single statement that can write but cannot commit an enclosing
	// transaction. A read-only server rejects the whole statement.
	effectWrite
	// effectCommit is the effect of a statement that commits the open transaction, if there is one,
	// and writes nothing itself.
	effectCommit
	// effectRollback is the effect of a statement that rolls back the open transaction.
	effectRollback
)

// statement is the classification of a request's SQL text.
type statement struct {
	dataEffect statementEffect
	// targets are the identifiers between the first keyword of a write statement, such as INSERT,
	// and its values or conditions. They include the written tables and their schemas.
	targets []string
}

// classifyStatement determines the effect of a request on stored data. multi reports whether the
// connection accepts several statements in one request.
func classifyStatement(query string, multi bool) statement {
	s := scanner{remainingSQL: query, multiStatements: multi}
	verb := s.nextToken()
	for verb.matchesAny("(") {
		verb = s.nextToken()
	}

	var result statement
	switch {
	case verb.matchesAny("INSERT", "REPLACE", "UPDATE", "DELETE"):
		result = statement{effectWrite, scanWriteTargets(&s)}
	case verb.matchesAny("SELECT", "WITH", "VALUES", "TABLE", "DO", "SHOW", "EXPLAIN", "DESCRIBE", "DESC", "SET", "USE",
		"SAVEPOINT", "RELEASE"):
		result = classifyReadStatement(&s, verb)
	case verb.matchesAny("COMMIT"):
		result.dataEffect = effectCommit
	case verb.matchesAny("BEGIN"):
		if next := s.nextToken(); next.kind == tokenEnd || next.matchesAny("WORK") && s.nextToken().kind == tokenEnd {
			result.dataEffect = effectCommit // A BEGIN followed by other text starts a compound statement.
		}
	case verb.matchesAny("START"):
		if s.nextToken().matchesAny("TRANSACTION") {
			result.dataEffect = effectCommit
		}
	case verb.matchesAny("ROLLBACK"):
		result.dataEffect = effectRollback
		if next := s.nextToken(); next.matchesAny("TO") || next.matchesAny("WORK") && s.nextToken().matchesAny("TO") {
			result.dataEffect = effectRead // ROLLBACK TO SAVEPOINT does not end the transaction
		}
	}

	for s.nextToken().kind != tokenEnd {
	}
	if s.hasUnscannedSQL {
		return statement{dataEffect: effectUnknown}
	}
	return result
}

// scanWriteTargets returns the identifiers between the first keyword of a write statement, such as
// INSERT, and its values or conditions.
func scanWriteTargets(s *scanner) (names []string) {
	depth := 0
	for t := s.nextToken(); t.kind != tokenEnd; t = s.nextToken() {
		switch {
		case t.matchesAny("("):
			depth++
		case t.matchesAny(")"):
			depth--
		case depth > 0:
		case t.matchesAny("VALUES", "SET", "SELECT", "WHERE"):
			return names
		case t.isName():
			names = append(names, t.text)
		}
	}
	return names
}

// classifyReadStatement classifies a statement such as SELECT or SET, and looks for clauses and function
// calls in it that can write.
func classifyReadStatement(s *scanner, verb token) statement {
	result := statement{dataEffect: effectRead}
	isSet, commits, qualified := verb.matchesAny("SET"), false, false
	for previous, t := verb, s.nextToken(); t.kind != tokenEnd; previous, t = t, s.nextToken() {
		switch {
		case t.matchesAny("OUTFILE", "DUMPFILE"),
			isSet && t.matchesAny("GLOBAL", "PERSIST", "PERSIST_ONLY", "PASSWORD", "ROLE", "RESOURCE", "STATEMENT"):
			return statement{dataEffect: effectUnknown}
		case isSet && t.isName() && strings.EqualFold(t.text, "autocommit"):
			commits = true
		case t.matchesAny("UPDATE", "DELETE", "INSERT") && !previous.matchesAny("FOR"): // A WITH clause can precede a write.
			result = statement{effectWrite, scanWriteTargets(s)}
		case t.matchesAny("(") && previous.isName() && (qualified || !previous.matchesAny(builtinNames...)):
			result.dataEffect = effectWrite // a stored function can write, but cannot commit
		}
		qualified = previous.matchesAny(".")
	}

	switch {
	case commits && result.dataEffect == effectWrite:
		result.dataEffect = effectUnknown
	case commits:
		result.dataEffect = effectCommit
	}
	return result
}

// builtinNames are the keywords and common built-in functions that can precede an opening
// parenthesis. Any other name before an opening parenthesis is treated as a stored function.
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
	text string // The text excludes the enclosing quotes.
}

// matchesAny reports whether the token is one of the given keywords or symbols.
func (t token) matchesAny(words ...string) bool {
	return (t.kind == tokenWord || t.kind == tokenSymbol) &&
		slices.ContainsFunc(words, func(w string) bool { return len(w) == len(t.text) && strings.EqualFold(w, t.text) })
}

func (t token) isName() bool { return t.kind == tokenWord || t.kind == tokenQuoted }

// scanner splits the first statement of a request into tokens.
type scanner struct {
	remainingSQL    string
	multiStatements bool // If true, a semicolon in the remaining SQL could begin another statement.
	// hasUnscannedSQL is set if the request contains, or could contain, SQL that nextToken did not
	// return.
	hasUnscannedSQL bool
}

// nextToken returns the next token, or tokenEnd after the first statement.
func (s *scanner) nextToken() token {
	s.skipComments()
	if s.remainingSQL == "" {
		return token{}
	}
	switch c := s.remainingSQL[0]; {
	case c == ';':
		s.remainingSQL = s.remainingSQL[1:]
		if s.skipComments(); s.remainingSQL != "" {
			s.markUnscannedSQL()
		}
		return token{}
	case c == '\'':
		return s.scanQuoted(tokenString)
	case c == '"' || c == '`':
		return s.scanQuoted(tokenQuoted)
	case !isWordByte(c):
		return s.consumeToken(tokenSymbol, 1)
	}
	n := 1
	for n < len(s.remainingSQL) && isWordByte(s.remainingSQL[n]) {
		n++
	}
	if s.remainingSQL[n-1] >= 0x80 && strings.HasPrefix(s.remainingSQL[n:], "`") {
		s.handleAmbiguousQuote()
	}
	return s.consumeToken(tokenWord, n)
}

func (s *scanner) consumeToken(kind tokenKind, n int) token {
	t := token{kind, s.remainingSQL[:n]}
	s.remainingSQL = s.remainingSQL[n:]
	return t
}

// scanQuoted reads a quoted text up to the closing quote. A doubled quote inside the text splits it
// into two tokens, which does not affect the classification.
func (s *scanner) scanQuoted(kind tokenKind) token {
	quote := s.remainingSQL[0]
	for i := 1; i < len(s.remainingSQL); i++ {
		switch c := s.remainingSQL[i]; {
		case c == '\\' && quote != '`':
			s.handleAmbiguousQuote()
			i++
		case c == quote:
			if quote == '`' && s.remainingSQL[i-1] >= 0x80 {
				s.handleAmbiguousQuote()
			}
			t := token{kind, s.remainingSQL[1:i]}
			s.remainingSQL = s.remainingSQL[i+1:]
			return t
		}
	}
	s.markUnscannedSQL()
	return token{}
}

// handleAmbiguousQuote is called when the scanner cannot know where a quoted text ends. The meaning
// of a backslash depends on the session's sql_mode, and in some character sets a backtick can be
// the second byte of a character. Any later semicolon could then separate two statements.
func (s *scanner) handleAmbiguousQuote() {
	if s.multiStatements && strings.Contains(strings.TrimRight(s.remainingSQL, "; \t\r\n"), ";") {
		s.hasUnscannedSQL = true
	}
	s.multiStatements = false // The remaining SQL has now been checked for semicolons.
}

// skipComments skips white space and comments.
func (s *scanner) skipComments() {
	for s.remainingSQL != "" {
		switch r := s.remainingSQL; {
		case r[0] <= ' ':
			s.remainingSQL = r[1:]
		case r[0] == '#', strings.HasPrefix(r, "--") && (len(r) == 2 || r[2] <= ' ' || r[2] == 0x7f):
			_, s.remainingSQL, _ = strings.Cut(r, "\n")
		case strings.HasPrefix(r, "/*!"), strings.HasPrefix(r, "/*M!"): // The server runs the SQL in executable comments.
			s.markUnscannedSQL()
		case strings.HasPrefix(r, "/*"):
			var closed bool
			if _, s.remainingSQL, closed = strings.Cut(r[2:], "*/"); !closed {
				s.markUnscannedSQL()
			}
		default:
			return
		}
	}
}

func (s *scanner) markUnscannedSQL() { s.remainingSQL, s.hasUnscannedSQL = "", true }

func isWordByte(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}
