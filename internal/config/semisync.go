package config

// ReplaceOldSemiSync reports whether the variables show MySQL's old semi-synchronous plugins, which
// conflict with the ones that Baton uses. It also returns the instructions for replacing them.
func ReplaceOldSemiSync(flavor string, variables map[string]string) (remedy string, needed bool) {
	return replacePluginsRemedy, hasOldSemiSyncPlugins(ServerInfo{Flavor: flavor, Settings: variables})
}
