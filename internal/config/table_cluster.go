package config

import (
	"path/filepath"

	"github.com/baton-db/baton/internal/core/flavor"
)

func identityKeys() []Key {
	return []Key{
		newKey("node", Text).asRequiredWithHint("specify which entry of nodes: this file is for").withExample("db1").
			withDoc("The name of the node that this file is for."),
		newKey("cluster", Text).asRequiredWithHint("give the cluster a name, such as cluster: shop").sameOnAllNodes().withExample("shop").
			withFormat(namePattern.MatchString, "is not a valid cluster name", nameRemedy).
			withDoc("The name of the cluster: at most 32 lower-case letters, digits and dashes. Baton includes it in the name of everything that it creates on a host."),
		newChoiceKey("profile", "profile", string(ShortProfile), string(FastProfile), string(BalancedProfile), string(WANProfile)).withDefault(string(BalancedProfile)).sameOnAllNodes().
			withDoc("The set of defaults: short for a quiet LAN and hosts with spare CPU time, fast for a quiet LAN, balanced for any LAN and for sites with round trips of up to 50 ms, wan for more distant sites.",
				"Do not use short on virtual machines that can be migrated: the pause of a live migration causes a failover.",
				"For a cluster with sites, `baton config check` and `baton doctor` measure the round trips and recommend a profile.",
				"The profile sets the lease, the timing of the embedded store, the probe intervals and the hang limit. You can override each of these values."),
		newChoiceKey("mode", "mode", "active", "observe").withDefault("active").
			withDoc("In observe mode, the agent monitors the cluster and explains what it would do, but changes nothing by itself. Use observe mode before taking over a running cluster. The mode may differ between nodes: active nodes never promote a node in observe mode, and do not count its acknowledgements."),
		newKey("data_dir", File).withDefault("/var/lib/baton").
			withDoc("The directory for this node's state and the data of its embedded store member. Put this directory on a disk that the database does not use."),
		newKey("run_dir", File).withDefault("/run/baton").
			withDoc("The directory for the administration socket (`<cluster>.sock`) and the lock file."),
	}
}

func nodeKeys() []Key {
	return []Key{
		newKey("nodes", BlockList).asRequiredWithHint("list all nodes; at least three are required, and one of them may be a witness").sameOnAllNodes().
			withDoc("The members of the cluster. At least three are required, so that a quorum remains when one is lost. With an external store, two are enough."),
		newKey("nodes[].name", Text).asRequiredWithHint("give the node a name").sameOnAllNodes().withExample("db1").asListEntryName("a", "node").
			withDoc("The name of the node, unique in the cluster: at most 32 lower-case letters, digits and dashes."),
		newChoiceKey("nodes[].role", "role", "data", "witness").withDefault("data").sameOnAllNodes().
			withDoc("A data node has a database server or runs the service. A witness runs no server or service, and only monitors and votes."),
		newKey("nodes[].address", IP).asRequiredWithHint("specify the address at which the other nodes reach this node").sameOnAllNodes().withExample("10.77.0.11").
			withUniqueValues("use a different address for each node").
			withDoc("The node's fixed IP address, used for replication, the embedded store and probes. Host names are not allowed, because a failover must not depend on DNS."),
		newKey("nodes[].site", Text).sameOnAllNodes().asReloadable().withExample("a").
			withDoc("The node's data centre. A failover prefers the site of the old primary, and then follows the order in sites. In a cluster with sites, every data node needs one. See also durability.across_sites."),
		newKey("nodes[].prefer", Integer).withDefault("0").withRange("-1000", "1000").sameOnAllNodes().asReloadable().
			withDoc("Among the candidates in one site, the node with the highest value becomes primary. A failover ignores the value if the node needs 2 s longer for its backlog than another one, and never loses data to satisfy it."),
		newKey("nodes[].never", Boolean).withDefault("false").sameOnAllNodes().asReloadable().
			withDoc("Never promote this node under any circumstances. Use it for backup and reporting servers."),
		newKey("nodes[].follows", Text).sameOnAllNodes().asAddedInLaterRelease().asReloadable().withExample("b1").
			withDoc("The replica that this node replicates from, instead of the primary. While that replica is unavailable, this node replicates from the primary. Needs never: true. The node then does not acknowledge commits."),
		newKey("nodes[].host", Text).sameOnAllNodes().asAddedInLaterRelease().withExample("db2").
			withDoc("For a witness without a machine of its own, instead of address and site: the data node whose agent runs the witness. The witness uses store.peer_port + 5 and peer.port + 5. If its host is lost, writes stop until an operator runs `baton recover` (docs/start/two-hosts.md)."),
		newKey("nodes[].server", Override).withDoc("Overrides of the keys in server: for this node.").withExample("{port: 3307}"),
		newKey("sites", StringList).sameOnAllNodes().asReloadable().withExample("[a, b, cloud]").withUniqueValues("list each site only once").
			withDoc("The sites in order of preference, nearest first. Needed only if nodes have a site."),
	}
}

func storeKeys() []Key {
	return []Key{
		newKey("store.peer_port", Integer).withDefault("7480").withRange("1", "65535").withUnitName("TCP port").
			withDoc("Embedded store: the port for traffic between its members, protected by mutual TLS. This port must be open between the nodes."),
		newKey("store.heartbeat", Duration).withProfileDefaults("20ms", "100ms", "100ms").withRange("5ms", "5s").
			withDoc("Embedded store: the heartbeat interval of its leader. The interval must be at least the round-trip time between two nodes."),
		newKey("store.election", Duration).withProfileDefaults("200ms", "500ms", "1s").withRange("50ms", "50s").
			withDoc("Embedded store: the election timeout, after which the members replace a leader that does not respond. The election timeout must be at least five heartbeat intervals."),
		newKey("store.endpoints", StringList).withExample("[https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]").
			withUniqueValues("list each endpoint only once").
			withDoc("External store: the client URLs of an existing etcd cluster. If empty, every node runs a member of the embedded store.",
				"By default, etcd keeps every revision of every key and fills up within a week. If only Baton uses the etcd cluster, Baton compacts the old revisions. If other applications use the etcd cluster too, or Baton's etcd user lacks the role `root`, start its members with `--auto-compaction-mode=periodic --auto-compaction-retention=1h`."),
		newKey("store.tls.ca", File).withDoc("External store: the CA that signed its certificates."),
		newKey("store.tls.cert", File).withDoc("External store: this node's client certificate."),
		newKey("store.tls.key", File).withDoc("External store: the private key of the client certificate."),
		newKey("store.user", Text).withExample("baton").
			withDoc("External store: the user name, if etcd requires authentication. The user's role needs `readwrite` for the prefix /baton/. If empty, Baton does not authenticate."),
		newKey("store.password_file", File).withDoc("External store: the file that contains the user's password."),
		newKey("peer.port", Integer).withDefault("7481").withRange("1", "65535").withUnitName("TCP port").sameOnAllNodes().
			withDoc("The port for direct connections between agents, protected by mutual TLS. The port carries lease renewals, heartbeats and the data of reclones. This port must be open between all nodes; while it is blocked, the lease is renewed through the store.",
				"With an external store and without tls:, it carries only lease renewals and heartbeats, and the agents authenticate each other with keys that they publish in the store."),
		newKey("tls.ca", File).withDerivedDefault("tls/ca.crt next to this file",
			func(c *Config) string { return filepath.Join(c.dir, "tls", "ca.crt") }).
			withDoc("The certificate of the cluster's own CA, as created by `baton init`."),
		newKey("tls.cert", File).withDerivedDefault("tls/NODE.crt next to this file", func(c *Config) string {
			return filepath.Join(c.dir, "tls", string(c.Node)+".crt")
		}).
			withDoc("This node's certificate, used for the embedded store and for connections between agents."),
		newKey("tls.key", File).withDerivedDefault("tls/NODE.key next to this file", func(c *Config) string {
			return filepath.Join(c.dir, "tls", string(c.Node)+".key")
		}).
			withDoc("The private key of this node's certificate. The key file must be readable only by its owner."),
	}
}

func vipKeys() []Key {
	return []Key{
		newKey("addresses", BlockList).sameOnAllNodes().
			withDoc("The virtual IP addresses (VIPs), which are bound on the primary's host. You can list any number of IPv4 and IPv6 addresses."),
		newKey("addresses[].address", IP).asRequiredWithHint("specify the VIP").sameOnAllNodes().withExample("10.77.0.50").
			withDoc("The VIP, without a prefix length: it is bound as /32 or /128. The VIP must be in a network of the interface or, on lo, outside all networks of this host. The VIP must not be configured anywhere else."),
		newKey("addresses[].interface", Text).asRequiredWithHint(
			"specify the interface that binds the VIP, such as interface: eth0").sameOnAllNodes().withExample("eth0").
			withDoc("The interface that binds the VIP on the primary. With lo, the VIP does not depend on a single interface: routers forward its packets to this host because an endpoint announces it (bgp, frr) or sets their routes (route)."),
		newKey("addresses[].mac", Text).sameOnAllNodes().withExample("auto").
			withDoc("A MAC address that moves with the VIP, for neighbours that ignore ARP announcements or have static entries. Use auto, or a unique locally administered address. The VIP is then bound on a macvlan of the interface. If empty, the interface's own MAC address is used and announced to the neighbours."),
		newSiteKey("addresses", "The site whose network contains the VIP. The VIP is bound only while the primary is in that site, and DNS names then point to the site's first VIP. If empty, the primary binds the VIP in every site."),
	}
}

func durabilityKeys() []Key {
	return []Key{
		newChoiceKey("durability.mode", "durability mode", "lossless", "async").withDefault("lossless").sameOnAllNodes().
			withDoc("lossless: a commit is confirmed only after acks replicas have received it. durability.alone decides what happens without them. async: a failover may lose the latest transactions."),
		newKey("durability.acks", Integer).withDefault("1").withRange("1", "100").withUnitName("replicas").sameOnAllNodes().
			withDoc("In lossless mode: the number of replicas that must receive a commit before it is confirmed. MariaDB supports only one."),
		newChoiceKey("durability.alone", "policy", "continue", "wait").withDefault("continue").sameOnAllNodes().
			withDoc("In lossless mode: what the primary does when no replica is left to acknowledge. continue: confirm commits, raise an alert, and allow only a node with this primary's data to be elected.",
				"wait: block commits until a replica is available again."),
		newKey("durability.across_sites", BooleanOrStrict).withDefault("true").sameOnAllNodes().asAddedInLaterRelease().asReloadable().
			withDoc("In lossless mode with data nodes in several sites: confirm a commit only after a replica in another site has received it, so that the loss of a whole site loses no acknowledged write. Waiting for another site adds one round trip between sites to each commit.",
				"If no replica in another site acknowledges, commits wait for about timing.lease. Then replicas in the primary's site acknowledge instead, and the status reports acks-of-one-site. If false, any replica may acknowledge. Commits are then faster, but after the loss of the primary's site no node may take over, because the latest writes may be lost.",
				"If strict, Baton never accepts an acknowledgement from the primary's own site, regardless of what durability.alone says. A site that is cut off then confirms no commit, so baton recover loses no acknowledged write. But writes stop while no other site acknowledges (no-remote-ack)."),
		newKey("durability.disconnect_foreign_replicas", Boolean).withDefault("false").sameOnAllNodes().asAddedInLaterRelease().asReloadable().
			withDoc("In lossless mode: disconnect a semi-synchronous replica that is not a cluster node whenever its acknowledgement alone could confirm a commit (semi-sync-stranger). The replica stops receiving; other connections from its host are not affected.",
				"The replica reconnects after its replica_net_timeout and is disconnected again within about a second. Nothing is disconnected while an asynchronous replica outside the cluster is also connected, because the server does not report which replica acknowledges."),
		newKey("durability.back_fill", Duration).withDefault("5s").withRange("0s", "10m").sameOnAllNodes().asReloadable().
			withDoc("In async mode: how long a new primary may fetch unreplicated transactions from the failed primary's binary log before it accepts writes. The new primary fetches the transactions from the old primary's agent, and only if that agent reports that its server is down. 0 disables the fetch.",
				"The fetch delays a failover by at most this time, plus the time to apply the fetched transactions. Transactions that were not fetched are recorded in the history as possibly lost. Encrypted logs and logs with tagged GTIDs (MySQL 8.3 and later) cannot be fetched.",
				"In lossless mode, the new primary fetches only if the old primary may have confirmed a commit without an acknowledgement, as in a shutdown. The limit is then at least one minute."),
	}
}

func automationAndGeneralKeys() []Key {
	return []Key{
		newKey("automation.cool_down", Duration).withProfileDefaults("1m", "1m", "5m").withRange("0s", "24h").sameOnAllNodes().asReloadable().
			withDoc("For this long after an automatic failover, Baton does not replace a degraded primary that still serves clients. A primary on which no client can write is replaced after 10 s. A primary that has stopped serving is replaced immediately."),
		newKey("automation.max_per_hour", Integer).withDefault("3").withRange("0", "1000").withUnitName("failovers").sameOnAllNodes().asReloadable().
			withDoc("After this many automatic failovers within an hour, Baton does not replace a degraded primary that still serves clients. If clients cannot write, each further failover waits until the previous one is 1 s to 30 s old. 0 means no limit."),
		newKey("automation.unreachable_after", Duration).withDefault("0s").withRange("0s", "24h").sameOnAllNodes().asAddedInLaterRelease().asReloadable().withExample(UnreachableAfterOfNewClusters).
			withDoc("Switch over if clients cannot open new connections to the primary for this long, and a majority of the nodes can to a replica. Overload causes no switchover, and automation.cool_down and automation.max_per_hour apply. 0: only report it. `baton init` sets " + UnreachableAfterOfNewClusters + "."),
		newKey("automation.manual_failover", Boolean).withDefault("false").sameOnAllNodes().asAddedInLaterRelease().asReloadable().
			withDoc("If the primary fails, alert and wait for `baton failover`. Baton still moves the endpoints, fences and repairs, and a primary that recovers serves again. Stopping the primary's agent or its server's unit still switches over."),
		newKey("automation.manual_sites", StringList).sameOnAllNodes().asAddedInLaterRelease().asReloadable().withExample("[cloud]").
			withUniqueValues("list each site only once").
			withDoc("The sites to which only an operator may move the primary role, with `baton switchover --to NODE` or `baton failover --to NODE`. Once the primary is at one of these sites, failover within that site is automatic."),
		newChoiceKey("rejoin.acknowledged", "rejoin method", "hold", "rewind", "reclone").withDefault("hold").sameOnAllNodes().asReloadable().
			withDoc("What to do with a server that has errant transactions, if a client may have received a confirmation for one of them. hold: wait for an operator (`baton rejoin`); if no other node could take over, writes made directly on a replica are still saved to a report and undone. rewind: undo the transactions. reclone: replace the server's data."),
		newChoiceKey("rejoin.unacknowledged", "rejoin method", "hold", "rewind",
			"reclone").withDerivedDefault("rewind; hold on MySQL, where `baton init` sets rewind", func(c *Config) string {
			if c.Server.Flavor == flavor.MySQL {
				return "hold"
			}
			return "rewind"
		}).sameOnAllNodes().asReloadable().
			withDoc("Like rejoin.acknowledged, but for transactions that were never confirmed to a client."),
		newKey("rejoin.reclone_limit", Size).withDefault("0").withRange("0", "1TiB").sameOnAllNodes().asAddedInLaterRelease().asReloadable().withExample(RecloneLimitOfNewClusters).
			withDoc("If rejoin.unacknowledged is rewind and the transactions cannot be undone, reclone the server if its data and that of each possible donor are at most this large. The old data that earlier reclones have kept counts too. 0: wait for an operator. `baton init` sets " + RecloneLimitOfNewClusters + "."),
		newKey("rejoin.rate", Rate).withDefault("0").withRange("0", "1TiB/s").asReloadable().withExample("50MiB/s").
			withDoc("The rate limit of a reclone, which protects the donor server and its network. Each node has its own value: the donor's applies on MariaDB, and the recipient's on MySQL. 0 means no limit."),
		newKey("rejoin.keep_log", Size).withDefault("256MiB").withRange("0", "1TiB").asReloadable().
			withDoc("After the primary's server has crashed, its agent copies the end of the binary log before restarting it, because crash recovery may remove transactions from the log. This key sets the maximum size of the copy, which is stored under data_dir and delays the start. Baton deletes the copy once it knows that no transaction is missing. 0 disables the copy."),
		newKey("realtime", Boolean).withDefault("true").
			withDoc("Run with real-time priority (SCHED_RR) and locked memory where permitted, so that load on the host does not delay lease renewals."),
		newKey("drills", Boolean).withDefault("false").asReloadable().
			withDoc("Allow `baton drill` to inject faults into this cluster. Enable it only on test clusters."),
		newChoiceKey("log.level", "level", "debug", "info", "warn", "error").withDefault("info").asReloadable().
			withDoc("The minimum level of messages that are logged."),
		newChoiceKey("log.format", "format", "text", "json").withDefault("text").
			withDoc("The format of the log lines written to standard error."),
	}
}
