package flavor

// IsVersionAtLeast reports whether a server's version, such as 11.8.3-MariaDB-log, is the given
// version or a newer one. Numbers that minimum omits count as 0.
func IsVersionAtLeast(version, minimum string) bool {
	return !isOlder(parseVersion(version), parseVersion(minimum))
}
