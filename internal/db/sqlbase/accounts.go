package sqlbase

import (
	"context"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/db"
)

// A Need is a privilege that an account must have.
type Need struct {
	Privilege string
	On        string   // empty: *.*
	Or        []string // any of these will do instead, on everything
	Why       string
	// Spare says that Baton does without: an account that lacks it is not wrong.
	Spare bool
	// NameSQL, if set, is an SQL expression for the privilege's name, which depends on the version.
	NameSQL string
}

func (n Need) on() string {
	if n.On == "" {
		return "*.*"
	}
	return n.On
}

// Privileges are those of Baton's accounts in the words of a dialect.
type Privileges struct {
	Agent []Need
	// Replica are those of the account that replicas connect with, besides
	// replication.
	Replica []Need
	// Unbound are those by which an account could write on a read-only server.
	Unbound []string
	// BySocket is how CREATE USER admits the operating system's user.
	BySocket string
}

// ownSchema is everything in Baton's schema.
const ownSchema = db.Schema + ".*"

// writerNeeds are the privileges of the local probe account.
func writerNeeds() (needs []Need) {
	for _, p := range []string{"CREATE", "DELETE", "INSERT", "SELECT", "UPDATE"} {
		needs = append(needs, Need{Privilege: p, On: ownSchema})
	}
	return needs
}

// agentNeeds are the privileges of the agent's account.
func (p Privileges) agentNeeds() []Need {
	return append(slices.Clone(p.Agent), Need{Privilege: "SELECT", On: ownSchema})
}

// Accounts compares what Baton's accounts may do with what they must.
func (s *Server) Accounts(ctx context.Context, p Privileges) ([]db.AccountFinding, error) {
	var found []db.AccountFinding
	err := s.Look.Use(ctx, func(l *Link) error {
		who, has, err := granted(ctx, l)
		if err == nil { // otherwise it may be asked once more
			found = lacking(who, has, p.agentNeeds())
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look at the agent's privileges: %w", err)
	}
	l, err := s.DialWriter(ctx)
	if err != nil {
		return found, fmt.Errorf("look at the probe's privileges: %w", err)
	}
	defer l.Close()
	who, has, err := granted(ctx, l)
	if err != nil {
		return found, fmt.Errorf("look at the probe's privileges: %w", err)
	}
	found = append(found, lacking(who, has, writerNeeds())...)
	for _, unbound := range p.Unbound {
		if slices.Contains(has["*.*"], unbound) {
			found = append(found, db.AccountFinding{
				Account: who, Privilege: unbound, Excess: true,
				FixSQL: fmt.Sprintf("REVOKE %s ON *.* FROM %s", unbound, who),
			})
		}
	}

	return found, nil
}

// granted returns who a connection is, and what it may do where.
func granted(ctx context.Context, l *Link) (who string, has map[string][]string, err error) {
	const grantee = "CONCAT(QUOTE(SUBSTRING_INDEX(CURRENT_USER(), '@', 1)), '@', QUOTE(SUBSTRING_INDEX(CURRENT_USER(), '@', -1)))"
	got, err := l.Query(ctx, `SELECT `+grantee+` AS who, '*.*' AS place, privilege_type AS p FROM information_schema.user_privileges WHERE grantee = `+grantee+`
		UNION SELECT `+grantee+`, CONCAT(table_schema, '.*'), privilege_type FROM information_schema.schema_privileges WHERE grantee = `+grantee)
	if err != nil {
		return "", nil, err
	}
	has = map[string][]string{}
	for _, row := range got {
		who = row["who"]
		has[row["place"]] = append(has[row["place"]], row["p"])
	}
	return who, has, nil
}

// lacking returns the needs that are not met.
func lacking(who string, has map[string][]string, needs []Need) (found []db.AccountFinding) {
	for _, n := range needs {
		if n.Spare {
			continue
		}
		met := slices.Contains(has["*.*"], n.Privilege) || slices.Contains(has[n.on()], n.Privilege)
		for _, or := range n.Or {
			met = met || slices.Contains(has["*.*"], or)
		}
		if !met {
			found = append(found, db.AccountFinding{Account: who, Privilege: n.Privilege,
				FixSQL: fmt.Sprintf("GRANT %s ON %s TO %s", n.Privilege, n.on(), who)})
		}
	}
	return found
}
