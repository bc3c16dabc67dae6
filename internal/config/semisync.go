package config

// OldSemiSyncPluginRemedy returns the instructions for replacing MySQL's old semi-synchronous
// plugins, which conflict with the ones that Baton uses. needed is true if the server variables
// show those plugins.
func OldSemiSyncPluginRemedy(flavor string, variables map[string]string) (remedy string, needed bool) {
	return replacePluginsRemedy, hasOldSemiSyncPlugins(ServerInfo{Flavor: flavor, Settings: variables})
}
