package config

// ReplaceOldSemiSync returns the remedy for a server with these variables if it has MySQL's old
// semi-synchronous plugins, which exclude the ones that Baton uses.
func ReplaceOldSemiSync(flavor string, variables map[string]string) (remedy string, needed bool) {
	return replacePlugins, oldSemiSync(ServerSeen{Flavor: flavor, Settings: variables})
}
