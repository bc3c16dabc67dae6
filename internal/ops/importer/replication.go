package importer

import (
	"strings"

	"github.com/baton-db/baton/internal/config/generate"
)

// replicationAccount is the account that the old tool's replicas connect with.
type replicationAccount struct{ user, password string }

// adoptReplicationAccount imports the account only if the files contain both its name and its
// clear-text password. Otherwise Baton creates its own account, because a generated password would
// not match the existing one.
func (d *configDraft) adoptReplicationAccount() {
	if a := d.replicationAccount; a.user != "" && a.password != "" {
		d.keys["server.replication.user"] = generate.Quote(a.user)
		d.addSecret("repl.password", a.password)
		return
	}
	for i, s := range d.settings {
		if s.Outcome == Imported && (strings.HasPrefix(s.Key, "server.replication.user") || strings.HasPrefix(s.Key, "server.replication.password_file")) {
			d.settings[i].Outcome, d.settings[i].Key = BuiltIn, ""
			d.settings[i].Why = "the files lack the account's name or clear-text password: Baton creates baton_repl and leaves this account unchanged"
		}
	}
}

// splitCredential parses replication-manager's USER:PASSWORD. The password is empty if it is
// encrypted (hash_…) or if the value is a Vault path, which has no colon.
func splitCredential(value string) (user, password string) {
	user, password, _ = strings.Cut(value, ":")
	if strings.HasPrefix(password, "hash_") || strings.HasPrefix(user, "hash_") {
		return user, ""
	}
	return user, password
}
