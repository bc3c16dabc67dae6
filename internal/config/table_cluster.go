package config

import "path/filepath"

func identityKeys() []Key {
	return []Key{
		key("node", Text).required("write the name of the node that this file is for, one of nodes:").like("db1").
			doc("The node that this file is for. It is the only key in which the files of a cluster differ."),
		key("cluster", Text).required("give the cluster a name, such as cluster: shop").same().like("shop").
			fits(nameShape.MatchString, "is no name for a cluster", nameMend).
			doc("Name of the cluster: lower-case letters, digits and dashes, at most 32. It is part of the names of everything that Baton puts on a host."),
		choice("profile", "profile", string(Tight), string(Fast), string(Balanced), string(WAN)).byDefault(string(Balanced)).same().
			doc("The set of defaults: short for one quiet LAN and hosts with processor time to spare, fast for one quiet LAN, balanced for one LAN, wan for nodes in several sites.",
				"It sets the lease, the timing of the embedded store, the probes and the hang limit; any of them can be set beside it."),
		choice("mode", "mode", "active", "observe").byDefault("active").
			doc("observe: watch, explain what would be done, and change nothing, as before taking over a running cluster. May differ between nodes: one that observes among active ones is never promoted, and its acknowledgement does not count."),
		key("data_dir", File).byDefault("/var/lib/baton").
			doc("Where this node keeps its state, and the data of its member of the embedded store. Put it on a disk that the database does not use."),
		key("run_dir", File).byDefault("/run/baton").
			doc("Where the unix socket for administration (`<cluster>.sock`) and the lock file are."),
	}
}

func nodeKeys() []Key {
	return []Key{
		key("nodes", Block).required("list every node; three are the least, one of them may be a witness").same().
			doc("The members of the cluster. Three are the least: a majority must be left when one is lost."),
		key("nodes[].name", Text).required("give the node a name").same().like("db1").names("a", "node").
			doc("Name of the node, unique in the cluster: lower-case letters, digits and dashes, at most 32."),
		choice("nodes[].role", "role", "data", "witness").byDefault("data").same().
			doc("data: has a database server. witness: has none, observes and votes."),
		key("nodes[].address", IP).required("give the address that the other nodes reach it at").same().like("10.77.0.11").
			once("give every node its own address").
			doc("Its own fixed address, for replication, the embedded store and probes. Not a name: a failover must not wait for DNS."),
		key("nodes[].site", Text).same().reload().like("a").
			doc("Its data centre. After a failure the primary's own site is preferred, then the order of sites. Nodes without one are together in a site of their own. See also durability.across_sites."),
		key("nodes[].prefer", Integer).byDefault("0").between("-1000", "1000").same().reload().
			doc("Among equally good candidates of one site the highest becomes primary. No failover loses data for it."),
		key("nodes[].never", YesNo).byDefault("false").same().reload().
			doc("Never promote this node, whatever happens: for backup and reporting servers."),
		key("nodes[].server", Override).doc("Keys of server: that differ on this node.").like("{port: 3307}"),
		key("sites", Words).same().reload().like("[a, b, cloud]").once("name every site once").
			doc("The sites in order of preference, nearest first. Needed only if nodes have a site."),
	}
}

func storeKeys() []Key {
	return []Key{
		key("store.peer_port", Integer).byDefault("7480").between("1", "65535").of("TCP port").
			doc("Embedded store: the port on which the nodes' members talk to each other, with mutual TLS. Open it between the nodes."),
		key("store.heartbeat", Duration).byProfile("20ms", "100ms", "100ms").between("5ms", "5s").
			doc("Embedded store: how often its leader shows that it lives. At least the round trip between two nodes."),
		key("store.election", Duration).byProfile("200ms", "500ms", "1s").between("50ms", "50s").
			doc("Embedded store: how long its leader may be silent before the others elect one. At least five heartbeats."),
		key("store.endpoints", Words).like("[https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]").
			once("name every endpoint once").
			doc("External store: the client URLs of an etcd cluster that runs already. Empty: every node runs a member of the embedded one.",
				"By default etcd keeps every version of every key and is full within a week. If only Baton uses it, Baton compacts it; if others do, too, start its members with `--auto-compaction-mode=periodic --auto-compaction-retention=1h`."),
		key("store.tls.ca", File).doc("External store: the authority that signed its certificates."),
		key("store.tls.cert", File).doc("External store: this node's client certificate."),
		key("store.tls.key", File).doc("External store: the key of that certificate."),
		key("store.user", Text).like("baton").
			doc("External store: the user to log in as, if etcd has authentication. Its role needs `readwrite` for the prefix /baton/. Empty: no login."),
		key("store.password_file", File).doc("External store: the file with that user's password."),
		key("peer.port", Integer).byDefault("7481").between("1", "65535").of("TCP port").same().
			doc("The port on which the agents speak to each other directly, with mutual TLS: the primary asks the others for its lease, they tell each other that they live, and copies of servers go that way. Open it between all nodes: while it is shut, the store keeps the lease.",
				"With an external store and no tls: it carries only the lease and the signs of life, and agents know each other by keys that they name in the store."),
		key("tls.ca", File).follows("tls/ca.crt beside this file",
			func(c *Config) string { return filepath.Join(c.dir, "tls", "ca.crt") }).
			doc("The cluster's own certificate authority, as `baton init` makes it."),
		key("tls.cert", File).follows("tls/NODE.crt beside this file", func(c *Config) string {
			return filepath.Join(c.dir, "tls", string(c.Node)+".crt")
		}).
			doc("This node's certificate, for the embedded store and between agents."),
		key("tls.key", File).follows("tls/NODE.key beside this file", func(c *Config) string {
			return filepath.Join(c.dir, "tls", string(c.Node)+".key")
		}).
			doc("The key of that certificate. Only its owner may read it."),
	}
}

func endpointKeys() []Key {
	return []Key{
		key("addresses", Block).same().
			doc("Virtual addresses, which are always on the primary's host. IPv4 and IPv6, as many as wanted."),
		key("addresses[].address", IP).required("give the virtual address").same().like("10.77.0.50").
			doc("The address, without a prefix length: it is bound as /32 or /128. It must lie in a network of the interface, or, on lo, in none of this host's, and be configured nowhere else."),
		key("addresses[].interface", Text).required(
			"name the interface that binds it, such as interface: eth0").same().like("eth0").
			doc("The interface that binds it on the primary. On lo it depends on no one interface: routers send packets for it to this host, because an endpoint tells them (bgp, frr) or sets their routes (route)."),
		key("addresses[].mac", Text).same().like("auto").
			doc("A MAC address that moves along, for neighbours that ignore announcements or have static entries: auto, or a locally administered one that nobody else has. The address is then on a macvlan of the interface. Empty: the interface's own, and neighbours are told."),
	}
}

func durabilityKeys() []Key {
	return []Key{
		choice("durability.mode", "kind of durability", "lossless", "async").byDefault("lossless").same().
			doc("lossless: a commit is answered once acks replicas have it, without falling back. async: a failover may lose the newest transactions."),
		key("durability.acks", Integer).byDefault("1").between("1", "100").of("replicas").same().
			doc("lossless: how many replicas must have a commit before it is answered. MariaDB knows no more than one."),
		choice("durability.alone", "policy", "continue", "wait").byDefault("continue").same().
			doc("lossless: what a primary does when nobody is left to acknowledge. continue: answer commits, raise an alarm, and elect only this primary's data.",
				"wait: let commits wait until a replica is back."),
		key("durability.across_sites", YesNo).byDefault("true").same().later().reload().
			doc("lossless, with data nodes in several sites: a commit is answered only once a replica of another site has it, so that no acknowledged write is lost with a whole site. Each commit takes a round trip between two sites for it.",
				"If nobody of another site acknowledges, commits wait for about timing.lease; then replicas of the primary's own site stand in, and the status says so (acks-of-one-site). false: any replica will do. That is faster, and after the loss of the primary's site nobody may take over, as its last writes may be gone."),
		key("durability.disconnect_foreign_replicas", YesNo).byDefault("false").same().later().reload().
			doc("lossless: disconnect a semi-synchronous replica that is not a node, whenever a commit could be answered on its acknowledgement alone (semi-sync-stranger). It stops receiving; other connections from its host are not affected.",
				"It reconnects after its replica_net_timeout, and is disconnected again within about a second. Nothing is disconnected while an asynchronous replica from outside is connected too, because the server does not say which one acknowledges."),
		key("durability.back_fill", Duration).byDefault("5s").between("0s", "10m").same().reload().
			doc("async: for how long a new primary fetches, before it serves, what the binary log of the dead one holds and nobody has received. It asks the agent there, and only if that says that its server is dead. 0: not at all.",
				"A failover takes so much longer at most, and what was fetched has to be applied. What is left is in the history as possibly lost. Encrypted logs, and those with tagged GTIDs (MySQL 8.3 and later), cannot be fetched."),
	}
}

func otherKeys() []Key {
	return []Key{
		key("automation.cool_down", Duration).byProfile("1m", "1m", "5m").between("0s", "24h").same().reload().
			doc("For so long after an automatic failover, a primary that serves, if badly, is not replaced again. One on which no client can write is replaced after 10 s, and one that has stopped serving at once."),
		key("automation.max_per_hour", Integer).byDefault("3").between("0", "1000").of("failovers").same().reload().
			doc("After so many automatic failovers in an hour a primary that serves, however badly, keeps the role; if clients cannot write, each further failover waits for 1 s to 30 s. 0: no limit."),
		choice("rejoin.acknowledged", "way to rejoin", "hold", "rewind", "reclone").byDefault("hold").same().reload().
			doc("A server has transactions that the primary lacks, and a client may have been told that one of them is committed. hold: it waits for a person (`baton rejoin`). If nobody else could take over, what somebody wrote on a replica is written down and undone all the same. rewind: they are undone. reclone: its data is replaced."),
		choice("rejoin.unacknowledged", "way to rejoin", "hold", "rewind",
			"reclone").follows("rewind; on MySQL, which cannot undo, hold", func(c *Config) string {
			if c.Server.Flavor == MySQL {
				return "hold"
			}
			return "rewind"
		}).same().reload().
			doc("The same where no client was ever told so."),
		key("rejoin.rate", Rate).byDefault("0").between("0", "1TiB/s").reload().like("50MiB/s").
			doc("The speed limit of a reclone, which spares the server whose data is copied, and its network. Each node has its own: what counts is that of the node that gives the data (MariaDB) or gets it (MySQL). 0: no limit."),
		key("rejoin.keep_log", Size).byDefault("256MiB").between("0", "1TiB").reload().
			doc("When a primary's server has died, its agent copies the end of its binary log before it starts the server, because crash recovery may drop transactions from it. So much is copied at most, below data_dir; the start waits for it. The copy is removed once it is known that nothing is missing. 0: none is made."),
		key("realtime", YesNo).byDefault("true").
			doc("Run under real-time priority (SCHED_RR) with locked memory, where permitted: a loaded host then does not delay renewals of the lease."),
		key("drills", YesNo).byDefault("false").reload().
			doc("`baton drill` may break this cluster on purpose: for one that is there to try things on."),
		choice("log.level", "level", "debug", "info", "warn", "error").byDefault("info").reload().
			doc("The least severe messages that are logged."),
		choice("log.format", "format", "text", "json").byDefault("text").
			doc("How log lines are written to standard error."),
	}
}
