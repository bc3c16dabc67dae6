package config

import "time"

// Preheat configures how replicas warm their buffer pools with the pages that the primary uses.
type Preheat struct {
	Every   time.Duration `key:"every"`
	Percent int           `key:"percent"`
}

func preheatKeys() []Key {
	return []Key{
		newKey("preheat.every", Duration).withDefault("0s").withRange("0s", "24h").sameOnAllNodes().asReloadable().
			withDoc("How often a replica loads the pages that are in the primary's buffer pool, so that its cache is warm when it is promoted. The minimum is 10s, and 0s disables preheating. Pages are identified by number, so this helps a replica whose data files are a physical copy (mariadb-backup, clone) or that applies transactions serially. A replica that filled its tables with parallel appliers stores its rows in other pages. Preheating causes disk reads on the replica. On MariaDB, the agent's account needs SUPER for it."),
		newKey("preheat.percent", Integer).withDefault("25").withRange("1", "100").withUnitName("percent").sameOnAllNodes().asReloadable().
			withDoc("The share of the primary's buffer pool to load, starting with the most recently used pages."),
	}
}

// minPreheatInterval is the minimum of preheat.every. It must be more than one second, because a
// server identifies a buffer pool load only by the second in which the load finished.
const minPreheatInterval = 10 * time.Second

func (l *loader) validatePreheat() {
	if p := l.cfg.Preheat; p.Every != 0 {
		l.requireAtLeast("preheat.every", p.Every, minPreheatInterval, "so short that the server would be preheating all the time")
	}
}
