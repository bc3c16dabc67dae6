package importer

import (
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
)

// replicationAccount is the account that the old tool's replicas connect with.
type replicationAccount struct{ user, password string }

// adoptReplicationAccount imports the old replication account if the files contain both its name
// and its clear-text password. The password is required because a generated one would not match the
// existing account. If either is missing, or the account is an administrator, Baton creates its own
// account instead.
func (d *configDraft) adoptReplicationAccount() {
	a, cause := d.replicationAccount, "the files lack the account's name or clear-text password"
	if a.user == "root" || a.user != "" && a.user == d.adminUser {
		cause = "the account is an administrator"
	} else if a.user != "" && a.password != "" && isClearText(a.user) && isClearText(a.password) {
		d.keys["server.replication.user"] = generate.QuoteYAML(a.user)
		d.secrets["repl.password"] = config.NewSecret(a.password)
		return
	}
	for i, s := range d.settings {
		if s.Outcome == Imported && (strings.HasPrefix(s.Key, "server.replication.user") || strings.HasPrefix(s.Key, "server.replication.password_file")) {
			d.settings[i].Outcome, d.settings[i].Key = BuiltIn, ""
			d.settings[i].Why = cause + ": Baton creates baton_repl and leaves this account unchanged"
		}
	}
}

// recordAdminUser is the rule action for the account with which the old tool managed the servers. The
// value is USER or USER:PASSWORD.
func recordAdminUser(d *configDraft, s *Setting) { d.adminUser, _, _ = strings.Cut(s.Value, ":") }

// adminAccountAdvice is the note in the import report about the account with which the old tool
// managed the servers.
const adminAccountAdvice = "`baton setup` creates accounts with fewer privileges; drop this one after the migration"
