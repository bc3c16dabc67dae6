package flavor

// HostBlocked is the error of a server that has counted max_connect_errors aborted
// handshakes from the client's host.
const HostBlocked = 1129

// Where the accounts' statements are: `baton init` writes them.
const anew = "run accounts.sql of `baton init` on the primary again"

const (
	blocked = "it was blocked after too many wrong passwords: ALTER USER … ACCOUNT UNLOCK, on MariaDB FLUSH PRIVILEGES"
	expired = "give the account its password again, for good: ALTER USER … IDENTIFIED BY '…' PASSWORD EXPIRE NEVER"
	limits  = "ALTER USER … WITH MAX_USER_CONNECTIONS 0 MAX_QUERIES_PER_HOUR 0 MAX_UPDATES_PER_HOUR 0 MAX_CONNECTIONS_PER_HOUR 0, and see to the variable max_user_connections"
	locked  = "ALTER USER … ACCOUNT UNLOCK"
	plugin  = "let the account log in with a password again (ALTER USER … IDENTIFIED BY '…'), or load the plugin that it is to use"
)

// Mend says what a person can do about an error by which a server refuses an account,
// or what that may not do, for as long as nobody changes it. It reports false for every
// error that is none. (MariaDB Knowledge Base, "MariaDB Error Codes"; MySQL Error
// Message Reference. Those from 3000 to 3999 are only MySQL's, later ones MariaDB's.)
func Mend(code uint16) (mend string, refused bool) {
	switch code {
	case 1045: // access denied
		return "give the account the password that Baton's file for it has, or " + anew, true
	case 1044, 1130, 1142, 1143, 1227: // not this database, host, table, column; no such privilege
		return anew, true
	case HostBlocked:
		return "on that server run FLUSH LOCAL HOSTS, on MySQL TRUNCATE performance_schema.host_cache", true
	case 1184: // connection aborted as it was made
		return "see that every account can carry out init_connect", true
	case 1203, 1226:
		return limits, true
	case 1251, 1524, 1698:
		return plugin, true
	case 1820, 1862:
		return expired, true
	case 3118, 4151:
		return locked, true
	case 3955, 4150:
		return blocked, true
	case 3159: // no encryption
		return "the server takes encrypted connections only: set server.replication.tls: true on every node", true
	}
	return "", false
}
