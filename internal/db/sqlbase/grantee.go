package sqlbase

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// ManagedSchema names a schema that does not exist. Baton marks the accounts that it creates by
// granting them a privilege on this schema. That privilege permits nothing, is copied with the
// server's data, and disappears with the account.
const ManagedSchema = "baton-managed"

// ManagedAccountPrivilege is the privilege that marks an account as created by Baton.
var ManagedAccountPrivilege = RequiredPrivilege{Privilege: "SHOW VIEW", On: QuoteIdentifier(ManagedSchema) + ".*"}

// A Grantee is one user@host that Baton logs in as.
type Grantee struct {
	db.Account
	Host     string
	Required []RequiredPrivilege
}

// String returns the account name in SQL syntax, as 'user'@'host'.
func (g Grantee) String() string { return Quote(g.User) + "@" + Quote(g.Host) }

// Grantees returns every account that Baton needs on a server. An account that has several purposes
// (agent, writer, probe, replication) appears once per host, unless the purposes have different
// passwords.
func (p Privileges) Grantees(a db.Accounts) (all []Grantee) {
	add := func(account db.Account, host string, needs ...RequiredPrivilege) {
		i := slices.IndexFunc(all, func(g Grantee) bool { return g.Account == account && g.Host == host })
		if i < 0 {
			i, all = len(all), append(all, Grantee{Account: account, Host: host})
		}
		all[i].Required = append(all[i].Required, needs...)
	}
	if a.Writer.User == "" {
		a.Writer = a.Probe
	}
	if len(a.ClientHosts) == 0 {
		a.ClientHosts = []string{"%"}
	}

	// The agent also needs an account for 127.0.0.1, because the server's extra port is not
	// reachable through a Unix socket.
	for _, host := range []string{"localhost", "127.0.0.1"} {
		if host == "localhost" || a.Agent.Password != "" {
			add(a.Agent, host, p.agentPrivileges()...)
		}
		add(a.Writer, host, writeProbePrivileges()...)
	}
	for _, host := range a.ClientHosts {
		add(a.Probe, host)
		add(a.Replication, host, append([]RequiredPrivilege{{Privilege: "REPLICATION SLAVE"}}, p.Replica...)...)
	}
	return all
}

// sqlStatement is SQL text or, if isExpression is true, an SQL expression that produces the text.
type sqlStatement struct {
	text         string
	isExpression bool
}

// quoteStatement quotes a statement as a string literal. It doubles single quotes to keep the
// result readable.
func quoteStatement(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// dynamicSQLStatements returns the statements that evaluate an expression and execute the resulting
// SQL text.
func dynamicSQLStatements(expression string) []string {
	return []string{"SET @baton = " + expression, "PREPARE baton FROM @baton", "EXECUTE baton"}
}

// CreateUserSQL returns the statement that creates an account.
func (p Privileges) CreateUserSQL(g Grantee) string {
	authClause := p.SocketAuthClause
	if g.Password != "" {
		authClause = "IDENTIFIED BY " + Quote(g.Password)
	}
	return fmt.Sprintf("CREATE USER IF NOT EXISTS %s %s", g, authClause)
}

// grantStatements returns one GRANT statement per scope. The statement for ManagedAccountPrivilege
// comes first.
func (g Grantee) grantStatements() (statements []sqlStatement) {
	var scopes []string
	var names, namesOnMySQL57 []string // these lists hold the version-dependent privileges, which are all global
	byScope := map[string][]string{}
	for _, n := range append([]RequiredPrivilege{ManagedAccountPrivilege}, g.Required...) {
		if n.OnMySQL57 != "" {
			names, namesOnMySQL57 = append(names, cmp.Or(n.NameSQL, Quote(n.Privilege))), append(namesOnMySQL57, n.OnMySQL57)
			continue
		}
		if byScope[n.scope()] == nil {
			scopes = append(scopes, n.scope())
		}
		byScope[n.scope()] = append(byScope[n.scope()], n.Privilege)
	}
	for _, scope := range scopes {
		statements = append(statements, sqlStatement{text: fmt.Sprintf("GRANT %s ON %s TO %s", strings.Join(byScope[scope], ", "), scope, g)})
	}
	if len(names) == 0 {
		return statements
	}
	return append(statements, sqlStatement{fmt.Sprintf("CONCAT('GRANT ', IF(VERSION() LIKE '5.7.%%', %s, CONCAT_WS(', ', %s)), %s)",
		Quote(strings.Join(slices.Compact(namesOnMySQL57), ", ")), strings.Join(names, ", "), quoteStatement(" ON *.* TO "+g.String())), true})
}

// GrantSQL returns the statements that mark an account as Baton's and give it its privileges.
func (g Grantee) GrantSQL() (statements []string) {
	for _, s := range g.grantStatements() {
		if s.isExpression {
			statements = append(statements, dynamicSQLStatements(s.text)...)
		} else {
			statements = append(statements, s.text)
		}
	}
	return statements
}

// LeastPrivilegeSQL returns the statements that create the accounts on a server that has no other
// accounts with the same names. The statements are idempotent.
func (p Privileges) LeastPrivilegeSQL(a db.Accounts) (statements []string) {
	for _, g := range p.Grantees(a) {
		statements = append(append(statements, p.CreateUserSQL(g)), g.GrantSQL()...)
	}
	return statements
}

// AccountScript returns a script that creates the accounts on any server. The script skips and
// reports every user name that already has an account that Baton did not create (one without
// ManagedAccountPrivilege). A GRANT would change the existing account, and a new account with a
// more specific host would take over its logins.
func (p Privileges) AccountScript(a db.Accounts) string {
	var statements []string
	grantees := p.Grantees(a)
	slices.SortStableFunc(grantees, func(a, b Grantee) int { return strings.Compare(a.User, b.User) })
	for i, g := range grantees {
		if i == 0 || grantees[i-1].User != g.User {
			statements = append(statements, fmt.Sprintf("\nSET @baton_skip = EXISTS (SELECT 1 FROM mysql.user u WHERE u.user = %s AND NOT EXISTS "+
				"(SELECT 1 FROM mysql.db d WHERE d.db = %s AND d.user = u.user AND d.host = u.host))", Quote(g.User), Quote(ManagedSchema)),
				fmt.Sprintf("SELECT %s AS warning FROM DUAL WHERE @baton_skip", quoteStatement("user "+g.User+
					" exists and was not created by Baton, so it was left unchanged; baton config check reports what it lacks")))
		}
		for _, s := range append([]sqlStatement{{text: p.CreateUserSQL(g)}}, g.grantStatements()...) {
			if !s.isExpression {
				s.text = quoteStatement(s.text)
			}
			statements = append(statements, strings.Join(dynamicSQLStatements("IF(@baton_skip, 'DO 0', "+s.text+")"), "; "))
		}
	}
	return "-- Creates Baton's accounts. Run it on each server after SET sql_log_bin = 0.\n" + strings.Join(statements, ";\n") + ";\n"
}

// MissingPrivileges returns the required privileges that the account lacks. has contains the
// account's privileges by scope, such as *.* and baton.*.
func (g Grantee) MissingPrivileges(has map[string][]string) []db.PrivilegeProblem {
	return missingPrivileges(g.String(), has, g.Required)
}

// IsWriteProbeAccount reports whether the write probe logs in as this account.
func (g Grantee) IsWriteProbeAccount() bool {
	return slices.ContainsFunc(g.Required, func(n RequiredPrivilege) bool { return n.Privilege == "CREATE" && n.On == batonSchemaScope })
}
