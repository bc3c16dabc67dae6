package flavor

import "strings"

// IsVersionAtLeast reports whether a server's version, such as 11.8.3-MariaDB-log, is equal to or
// newer than minimum. Missing parts of minimum count as 0, so 11.4 means 11.4.0.
func IsVersionAtLeast(version, minimum string) bool {
	return !isOlderVersion(parseVersion(version), parseVersion(minimum))
}

// IsMySQL57 reports whether version is a MySQL 5.7 release.
func IsMySQL57(version string) bool { return strings.HasPrefix(version, "5.7.") }

// IsMySQLBefore8026 reports whether version is a MySQL 5.7 release, or a MySQL 8.0 release before
// 8.0.26.
func IsMySQLBefore8026(version string) bool {
	return IsMySQL57(version) || IsMySQL80Before8026(version)
}

// IsMySQL80Before8026 reports whether version is a MySQL 8.0 release before 8.0.26.
func IsMySQL80Before8026(version string) bool {
	return strings.HasPrefix(version, "8.0.") && !IsVersionAtLeast(version, "8.0.26")
}

// NoCloneOnMySQL57 tells the operator why Baton cannot copy data from or to MySQL 5.7, and what to do
// instead.
const NoCloneOnMySQL57 = "MySQL 5.7 cannot be cloned: restore the server from a backup of the primary instead, " +
	"with XtraBackup or mysqldump (docs/start/mysql-5.7.md)"
