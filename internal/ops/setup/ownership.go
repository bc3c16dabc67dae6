package setup

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// account is a user@host that exists on the server.
type account struct {
	user, host     string
	plugin, hash   string
	usesSocketAuth bool // the account accepts the system user of the same name
	locked         bool
	expired        bool
	privileges     map[string][]string // privileges by object, such as *.* and baton.*
	managed        bool                // Baton created the account and may alter or drop it
}

func (a account) String() string { return sqlbase.Quote(a.user) + "@" + sqlbase.Quote(a.host) }

func (a account) matchesGrantee(g sqlbase.Grantee) bool { return a.user == g.User && a.host == g.Host }

func (a account) isManagedByBaton() bool { return len(a.privileges[sqlbase.ManagedSchema+".*"]) > 0 }

// readAccounts returns the server's accounts with the given user names.
func (a adminClient) readAccounts(ctx context.Context, flavorName string, users []string) (all []account, err error) {
	query := `SELECT 'account', HEX(user), host, IFNULL(JSON_VALUE(priv, '$.plugin'), ''),
		IFNULL(HEX(JSON_VALUE(priv, '$.authentication_string')), ''), priv LIKE '%unix_socket%',
		JSON_VALUE(priv, '$.account_locked') IN ('1', 'true'), JSON_VALUE(priv, '$.password_last_changed') = 0 FROM mysql.global_priv`
	if flavorName == flavor.MySQL {
		query = `SELECT 'account', HEX(user), host, plugin, IFNULL(HEX(authentication_string), ''), plugin = 'auth_socket',
			account_locked = 'Y', password_expired = 'Y' FROM mysql.user`
	}
	rows, err := a.runSQL(ctx, query+" WHERE host <> '' AND user IN ("+sqlbase.QuoteList(users)+") ORDER BY user, host",
		"SELECT 'privilege', grantee, '*.*', privilege_type FROM information_schema.user_privileges WHERE privilege_type <> 'USAGE'",
		"SELECT 'privilege', grantee, CONCAT(table_schema, '.*'), privilege_type FROM information_schema.schema_privileges WHERE table_schema IN ("+
			sqlbase.QuoteList([]string{db.Schema, sqlbase.ManagedSchema, "performance_schema"})+")")
	if err != nil {
		return nil, fmt.Errorf("read the server's accounts: %w", err)
	}
	byGrantee := map[string]map[string][]string{}
	for _, r := range rows {
		switch {
		case r[0] == "account" && len(r) == 8:
			user, _ := hex.DecodeString(r[1]) // the query hex-encodes the user and the hash
			hash, _ := hex.DecodeString(r[4])
			found := account{user: string(user), host: r[2], plugin: r[3], hash: string(hash), usesSocketAuth: r[5] == "1",
				locked: r[6] == "1", expired: r[7] == "1", privileges: map[string][]string{}}
			all, byGrantee["'"+found.user+"'@'"+found.host+"'"] = append(all, found), found.privileges
		case r[0] == "privilege" && len(r) == 4 && byGrantee[r[1]] != nil:
			byGrantee[r[1]][r[2]] = append(byGrantee[r[1]][r[2]], r[3])
		}
	}
	return all, nil
}

// defaultUsers are the names that `baton init` gives the accounts.
var defaultUsers = []string{"baton", "baton_repl", "baton_probe"}

// markManagedAccounts sets the managed field of the existing accounts that Baton created. wanted
// lists the accounts that Baton would create.
//
// Baton marks its accounts by granting them sqlbase.ManagedAccountPrivilege. Earlier Baton versions
// set no mark. They always gave the write probe's privileges to the probe user's two local
// accounts, so these accounts identify a server that such a version set up. On that server, an
// account is Baton's if its host is one that Baton uses and one of these conditions is true:
//   - The account has a default name.
//   - No account is marked yet, and the account has the configured password and exactly the
//     privileges that Baton grants.
//
// The privileges alone are not evidence, because an operator's replication account has the same
// ones.
func markManagedAccounts(existing []account, wanted []sqlbase.Grantee, own config.Server) {
	marked := slices.ContainsFunc(existing, account.isManagedByBaton)
	setUpByEarlierVersion := true
	for _, host := range []string{"localhost", "127.0.0.1"} {
		setUpByEarlierVersion = setUpByEarlierVersion && slices.ContainsFunc(existing, func(a account) bool {
			return a.user == own.Probe.User && a.host == host && slices.Contains(a.privileges[db.Schema+".*"], "CREATE")
		})
	}
	for i, a := range existing {
		at := slices.IndexFunc(wanted, a.matchesGrantee)
		switch {
		case a.isManagedByBaton():
			existing[i].managed = true
		case !setUpByEarlierVersion || at < 0:
		case slices.Contains(defaultUsers, a.user):
			existing[i].managed = true
		case !marked && (a.user != own.Writer.User || a.user == own.Probe.User): // earlier Baton versions created no separate account for the write probe
			existing[i].managed = a.hasExactPrivileges(wanted[at]) && a.comparePassword(wanted[at].Password) == passwordMatches
		}
	}
}

// hasExactPrivileges reports whether the existing account has all privileges that Baton requires
// for the grantee g, and no other global privileges.
func (a account) hasExactPrivileges(g sqlbase.Grantee) bool {
	return len(g.MissingPrivileges(a.privileges)) == 0 && !slices.ContainsFunc(a.privileges["*.*"], func(has string) bool {
		return !slices.ContainsFunc(g.Required, func(n sqlbase.RequiredPrivilege) bool {
			return n.On == "" && (n.Privilege == has || n.NameSQL != "" && strings.Contains(n.NameSQL, "'"+has+"'"))
		})
	})
}

// accountsMatchingLogin returns the existing accounts that the server may choose when g.User logs
// in from g.Host. An account with exactly that host takes precedence. Next come the accounts with
// the most specific host pattern. Accounts with host names are returned only if nothing else
// matches, because only the server resolves these names.
func accountsMatchingLogin(existing []account, g sqlbase.Grantee, resolvesNames bool) []account {
	var best []account
	bestRank := 0
	for _, a := range existing {
		rank := hostMatchRank(a.host, g.Host, resolvesNames)
		switch {
		case a.user != g.User || rank == 0 || rank < bestRank:
		case rank > bestRank:
			best, bestRank = []account{a}, rank
		default:
			best = append(best, a)
		}
	}
	return best
}

var hostNamePattern = regexp.MustCompile(`^[^:]*[a-zA-Z][^:]*$`)

// hostMatchRank returns how specifically an account's host pattern matches a client address, or 0
// if it does not match.
func hostMatchRank(pattern, client string, resolvesNames bool) int {
	const byName, byWildcard, byNetwork, exact = 1, 2, 1000, 2000
	address, _ := netip.ParseAddr(client) // parsing fails for "localhost", which stands for the unix socket
	if strings.EqualFold(pattern, client) {
		return exact
	}
	if base, mask, found := strings.Cut(pattern, "/"); found {
		if ip := net.ParseIP(mask).To4(); ip != nil {
			ones, _ := net.IPMask(ip).Size()
			mask = fmt.Sprint(ones)
		}
		if network, err := netip.ParsePrefix(base + "/" + mask); err == nil && network.Contains(address) {
			return byNetwork + network.Bits()
		}
		return 0
	}
	like := strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(pattern))
	switch matched, _ := regexp.MatchString("(?i)^"+like+"$", client); {
	case matched:
		return byWildcard + len(strings.ReplaceAll(pattern, "%", ""))
	case resolvesNames && address.IsValid() && hostNamePattern.MatchString(pattern) && (pattern == "localhost") == address.IsLoopback():
		return byName
	}
	return 0
}
