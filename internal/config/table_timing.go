package config

import "time"

// share returns the default that is a part, or a multiple, of the lease.
func share(times, parts time.Duration) func(*Config) string {
	return func(c *Config) string { return (c.Timing.Lease * times / parts).String() }
}

// pace is the default that is a part, or a multiple, of the pace.
func pace(times, parts time.Duration) func(*Config) string {
	return func(c *Config) string { return (c.Timing.Pace * times / parts).String() }
}

func timingKeys() []Key {
	return []Key{
		key("timing.lease", Duration).byProfile("750ms", "2s", "10s").inShort("350ms").between("100ms", "5m").same().
			doc("L: how long the primary may serve after it has asked the other nodes. A host that is gone is replaced after about L.",
				"While the store keeps the lease instead, because the agents do not all reach each other on peer.port, it lasts for no less than pace.",
				"Change it with `baton config set`: nodes whose files differ in it hold automatic failovers back."),
		key("timing.renew", Duration).follows("lease / 4", share(1, 4)).between("10ms", "5m").same().
			doc("The lease is renewed at least this often, and two or three times as often as long as all is well; at most a third of it."),
		key("timing.pace", Duration).follows("lease, but in profile short at least 750ms", func(c *Config) string {
			if c.Profile == Tight {
				return max(c.Timing.Lease, 750*time.Millisecond).String()
			}
			return c.Timing.Lease.String()
		}).between("100ms", "5m").same().later().
			doc("How long nodes wait for what usually comes at once: an answer of the store, a better candidate's promise, an old primary that lets its clients go. They look at their own server four times as often."),
		key("timing.call", Duration).follows("pace / 8", pace(1, 8)).between("5ms", "5m").same().
			doc("Deadline of one call to the store; at most a quarter of the lease, or of pace if that is longer. A call that hangs does not delay the next renewal."),
		key("timing.drift", Ratio).byDefault("0.01").between("0", "0.2").same().
			doc("By how much the clocks of two hosts may differ in speed: 0.01 is 36 seconds an hour. Others wait for lease × (1 + drift) + margin."),
		key("timing.margin", Duration).byProfile("20ms", "50ms", "200ms").inShort("10ms").between("0s", "1m").same().
			doc("The gate closes so much before the lease ends, and others wait so much longer."),
		key("timing.beat", Duration).byProfile("1s", "1s", "5s").between("100ms", "1m").same().
			doc("What nodes know of themselves and of others is rewritten at least this often; changes are written at once."),
		key("timing.hang", Duration).byProfile("1s", "3s", "10s").inShort("350ms").between("200ms", "10m").same().reload().
			doc("A server that has answered nothing and made no progress for so long is hung. Writing or syncing a large commit is progress. Waiting for an acknowledgement is no hang.",
				"Where more than three threads want to run for each processor, the server may only be waiting for one: if it wants to run, it has at least 2 × pace."),
		key("timing.drain", Duration).byProfile("5s", "10s", "30s").between("0s", "1h").same().reload().
			doc("A planned switch waits so long for open transactions to end. Those still open then are rolled back, and their clients have to connect again."),
		key("timing.handoff", Duration).follows("2 × drain, but at least 2 × pace", func(c *Config) string {
			return max(2*c.Timing.Drain, 2*c.Timing.Pace).String()
		}).between("100ms", "2h").same().reload().
			doc("A planned switch that has not handed over by then is called off, and the old primary goes on with nothing lost."),
		key("timing.max_block", Duration).byProfile("500ms", "500ms", "3s").between("100ms", "1m").reload().
			doc("How long a switchover may block clients. They write until the candidate is so close that the rest fits; otherwise the switchover is refused.",
				"It must be several times the round-trip time between the nodes. The old primary's value counts."),
		key("timing.catch_up", Duration).follows("6 × handoff", func(c *Config) string {
			return (6 * c.Timing.Handoff).String()
		}).between("100ms", "24h").reload().
			doc("How long a switchover waits for long statements and for a candidate that is catching up, before the handoff begins. A candidate that does not gain is refused sooner."),
		key("timing.promote_stall", Duration).byProfile("5s", "10s", "30s").between("100ms", "1h").same().reload().
			doc("A candidate whose promotion makes no progress for so long is fenced and passed over. Applying is progress, also within one long transaction or statement."),
		key("timing.obstacle", Duration).follows("promote_stall / 5",
			func(c *Config) string { return (c.Timing.PromoteStall / 5).String() }).between("0s", "1h").reload().
			doc("How long somebody's session may keep the server of the next primary from taking writes: a backup's lock, a report that holds up what is to be applied.",
				"It is ended then; the log and the history say whose it was. 0s: none is ended."),
		key("timing.ack_leave", Duration).follows("2 × pace", pace(2, 1)).between("100ms", "1h").same().reload().
			doc("A replica that acknowledges and has been silent for so long is taken out of the ack set. Commits may wait that long, but not for a server that is known to be down."),
		key("timing.promise_wait", Duration).follows("pace / 2", pace(1, 2)).between("0s", "10m").same().reload().
			doc("async: how long an election waits for more promises than the first. In lossless mode the ack set says which are needed."),
	}
}

func detectionKeys() []Key {
	return []Key{
		key("detection.normal", Duration).byProfile("250ms", "1s", "2s").inShort("80ms").between("20ms", "1m").reload().
			doc("Time between two probes of a server while all is well. At most a quarter of hang, if a frozen server is to be found within hang."),
		key("detection.suspect", Duration).byProfile("100ms", "250ms", "1s").inShort("40ms").between("10ms", "1m").reload().
			doc("The same after one failure."),
		key("detection.critical", Duration).byProfile("50ms", "100ms", "500ms").inShort("20ms").between("10ms", "1m").reload().
			doc("The same after the second, while it is down and while it recovers."),
		key("detection.failures", Integer).byDefault("3").between("2", "100").of("probes").reload().
			doc("So many failures in a row make a host or port down; of a server only refusals count, and silence is judged by hang."),
		key("detection.recover", Integer).byDefault("2").between("1", "100").of("answers").reload().
			doc("So many answers in a row make a layer up that was down."),
		key("detection.timeout.host", Duration).byProfile("200ms", "500ms", "2s").between("10ms", "1m").reload().
			doc("Layer 1: deadline of an ICMP echo."),
		key("detection.timeout.port", Duration).byProfile("200ms", "500ms", "2s").between("10ms", "1m").reload().
			doc("Layer 1: deadline of a TCP connect."),
		key("detection.timeout.server", Duration).follows("timing.hang",
			func(c *Config) string { return c.Timing.Hang.String() }).between("10ms", "10m").reload().
			doc("Layer 2: deadline of SELECT 1 over a held connection."),
		key("detection.timeout.business", Duration).follows("timing.hang",
			func(c *Config) string { return c.Timing.Hang.String() }).between("10ms", "10m").reload().
			doc("Layer 3: deadline of your own statements (server.business). That of Baton's write probe is timing.hang."),
		key("detection.track", Block).
			doc("Networks of the clients that the store and replication do not use. A primary that loses one hands over."),
		key("detection.track[].interface", Text).required("name the interface that is tracked").like("eth1").
			doc("The interface whose carrier is watched."),
		key("detection.track[].gateway", IP).like("10.0.0.1").
			doc("A gateway behind it that must answer. Empty: the carrier alone."),
	}
}
