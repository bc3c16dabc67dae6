package sqlbase

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// ManagedSchema names a schema that does not exist. A privilege on it marks an account as
// created by Baton. The mark permits nothing, is copied with the server's data, and
// disappears with the account.
const ManagedSchema = "baton-managed"

// ManagedMark is the privilege that marks an account as created by Baton.
var ManagedMark = Need{Privilege: "SHOW VIEW", On: Name(ManagedSchema) + ".*"}

// A Grantee is one user@host that Baton logs in as.
type Grantee struct {
	db.Account
	Host  string
	Needs []Need
}

// String returns the account's name as statements spell it.
func (g Grantee) String() string { return Quote(g.User) + "@" + Quote(g.Host) }

// Grantees returns every account that a server needs. An account with several functions
// appears once, unless they have different passwords.
func (p Privileges) Grantees(a db.Accounts) (all []Grantee) {
	add := func(account db.Account, host string, needs ...Need) {
		i := slices.IndexFunc(all, func(g Grantee) bool { return g.Account == account && g.Host == host })
		if i < 0 {
			i, all = len(all), append(all, Grantee{Account: account, Host: host})
		}
		all[i].Needs = append(all[i].Needs, needs...)
	}
	if a.Writer.User == "" {
		a.Writer = a.Probe
	}
	if len(a.ClientHosts) == 0 {
		a.ClientHosts = []string{"%"}
	}

	// The loopback address is for the extra port, which has no unix socket.
	for _, host := range []string{"localhost", "127.0.0.1"} {
		if host == "localhost" || a.Agent.Password != "" {
			add(a.Agent, host, p.agentNeeds()...)
		}
		add(a.Writer, host, writerNeeds()...)
	}
	for _, host := range a.ClientHosts {
		add(a.Probe, host)
		add(a.Replication, host, append([]Need{{Privilege: "REPLICATION SLAVE"}}, p.Replica...)...)
	}
	return all
}

// statement is SQL text or, if computed, an SQL expression that yields the text.
type statement struct {
	text     string
	computed bool
}

// literal quotes a statement so that it stays readable.
func literal(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// execute returns the statements that run the text that an expression yields.
func execute(expression string) []string {
	return []string{"SET @baton = " + expression, "PREPARE baton FROM @baton", "EXECUTE baton"}
}

// CreateSQL returns the statement that creates an account.
func (p Privileges) CreateSQL(g Grantee) string {
	with := p.BySocket
	if g.Password != "" {
		with = "IDENTIFIED BY " + Quote(g.Password)
	}
	return fmt.Sprintf("CREATE USER IF NOT EXISTS %s %s", g, with)
}

// grants returns one statement for each object, the mark first.
func (g Grantee) grants() (statements []statement) {
	var places []string
	var computed []statement
	of := map[string][]string{}
	for _, n := range append([]Need{ManagedMark}, g.Needs...) {
		if n.NameSQL != "" {
			computed = append(computed, statement{fmt.Sprintf("CONCAT('GRANT ', %s, %s)", n.NameSQL,
				literal(fmt.Sprintf(" ON %s TO %s", n.on(), g))), true})
			continue
		}
		if of[n.on()] == nil {
			places = append(places, n.on())
		}
		of[n.on()] = append(of[n.on()], n.Privilege)
	}
	for _, place := range places {
		statements = append(statements, statement{text: fmt.Sprintf("GRANT %s ON %s TO %s", strings.Join(of[place], ", "), place, g)})
	}
	return append(statements, computed...)
}

// GrantSQL returns the statements that mark an account as Baton's and give it its privileges.
func (g Grantee) GrantSQL() (statements []string) {
	for _, s := range g.grants() {
		if s.computed {
			statements = append(statements, execute(s.text)...)
		} else {
			statements = append(statements, s.text)
		}
	}
	return statements
}

// LeastPrivilegeSQL returns the statements that create the accounts on a server that has no
// other accounts with their names. They may be run again.
func (p Privileges) LeastPrivilegeSQL(a db.Accounts) (statements []string) {
	for _, g := range p.Grantees(a) {
		statements = append(append(statements, p.CreateSQL(g)), g.GrantSQL()...)
	}
	return statements
}

// Script returns a script that creates the accounts on any server. It skips and reports every
// user name of which an account without ManagedMark exists: a grant would alter that account,
// and a new account with a more specific host would take over its logins.
func (p Privileges) Script(a db.Accounts) string {
	var statements []string
	grantees := p.Grantees(a)
	slices.SortStableFunc(grantees, func(a, b Grantee) int { return strings.Compare(a.User, b.User) })
	for i, g := range grantees {
		if i == 0 || grantees[i-1].User != g.User {
			statements = append(statements, fmt.Sprintf("\nSET @baton_skip = EXISTS (SELECT 1 FROM mysql.user u WHERE u.user = %s AND NOT EXISTS "+
				"(SELECT 1 FROM mysql.db d WHERE d.db = %s AND d.user = u.user AND d.host = u.host))", Quote(g.User), Quote(ManagedSchema)),
				fmt.Sprintf("SELECT %s AS warning FROM DUAL WHERE @baton_skip", literal("user "+g.User+
					" exists and was not created by Baton, so it was left unchanged; baton config check reports what it lacks")))
		}
		for _, s := range append([]statement{{text: p.CreateSQL(g)}}, g.grants()...) {
			if !s.computed {
				s.text = literal(s.text)
			}
			statements = append(statements, strings.Join(execute("IF(@baton_skip, 'DO 0', "+s.text+")"), "; "))
		}
	}
	return "-- Creates Baton's accounts. Run it on each server after SET sql_log_bin = 0.\n" + strings.Join(statements, ";\n") + ";\n"
}

// Lacking returns the privileges that an account needs and does not have. has lists its
// privileges by object, such as *.* and baton.*.
func (g Grantee) Lacking(has map[string][]string) []db.AccountFinding {
	return lacking(g.String(), has, g.Needs)
}

// IsWriter reports whether the write probe logs in as this account.
func (g Grantee) IsWriter() bool {
	return slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Privilege == "CREATE" && n.On == ownSchema })
}
