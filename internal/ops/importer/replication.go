package importer

import (
	"strings"

	"github.com/baton-db/baton/internal/config/generate"
)

// replicationAccount is the account that the old tool's replicas connect with.
type replicationAccount struct{ user, password string }

// adoptReplicationAccount takes the account over only if the files have both its name and its
// clear-text password. Otherwise Baton creates its own: any other password would be wrong.
func (d *draft) adoptReplicationAccount() {
	if a := d.repl; a.user != "" && a.password != "" {
		d.keys["server.replication.user"] = generate.Quote(a.user)
		d.secret("repl.password", a.password)
		return
	}
	for i, s := range d.settings {
		if s.Became == Taken && (strings.HasPrefix(s.Key, "server.replication.user") || strings.HasPrefix(s.Key, "server.replication.password_file")) {
			d.settings[i].Became, d.settings[i].Key = ByItself, ""
			d.settings[i].Why = "the files lack the account's name or clear-text password: Baton creates baton_repl and leaves this account unchanged"
		}
	}
}

// splitCredential reads replication-manager's USER:PASSWORD. The password is empty if it is
// encrypted (hash_…) or the value is a path in Vault, which has no colon.
func splitCredential(value string) (user, password string) {
	user, password, _ = strings.Cut(value, ":")
	if strings.HasPrefix(password, "hash_") || strings.HasPrefix(user, "hash_") {
		return user, ""
	}
	return user, password
}
