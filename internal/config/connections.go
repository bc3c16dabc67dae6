package config

import "time"

// Connections configures the tracking of client connections, and the reset of idle connections
// after a failover.
type Connections struct {
	Limit  int           `key:"limit"`
	Every  time.Duration `key:"every"`
	Tickle bool          `key:"tickle"`

	QuietPeriod time.Duration `key:"quiet_period"`
}

func connectionKeys() []Key {
	return []Key{
		newKey("connections.limit", Integer).withDefault("50000").withRange("0", "1000000").withUnitName("connections").
			withDoc("The maximum number of client connections to the VIPs that are tracked. The primary's agent tracks the connections and sends the list to the other data nodes. Above the limit, the newest connections are not tracked and `ledger-full` is reported. Each connection uses 150 to 220 bytes. 0 disables tracking."),
		newKey("connections.every", Duration).withDefault("1s").withRange("100ms", "10s").asReloadable().
			withDoc("How often the primary lists its client connections. With very many connections, the agent lists them less often, to stay below 1 % of one CPU."),
		newKey("connections.tickle", Boolean).withDefault("true").asReloadable().
			withDoc("When this node takes over from a failed host, it immediately triggers a TCP reset for each idle client of that host. Without the reset, an idle client notices the failure at its next statement, or never. See docs/clients/access.md."),
		newKey("connections.quiet_period", Duration).withDefault("100ms").withRange("0s", "1s").asReloadable().
			withDoc("Before a switchover blocks clients, it lets them finish their requests. A client that is silent for this long outside a transaction is assumed to have finished.",
				"This drain uses at most 40 % of timing.max_block. 0s disables it. See docs/clients/access.md."),
	}
}
