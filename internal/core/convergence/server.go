package convergence

import (
	"fmt"
	"time"
)

// maxWaitTimeoutSeconds is the highest recommended wait_timeout. Until that timeout, an abandoned
// connection occupies a connection slot, and holds the locks of any open transaction.
const maxWaitTimeoutSeconds = 28800

// explainServerLimits describes how a server's connection settings affect a change of primary.
func explainServerLimits(h Host) (all []Note) {
	s := h.ServerLimits
	if s == nil {
		return nil
	}
	addNote := func(name string, v *int64, effect, fix string) {
		if v != nil {
			all = append(all, Note{Node: h.Node, Setting: "@@" + name, Value: fmt.Sprint(*v), Effect: effect, Recommendation: fix})
		}
	}

	fix := ""
	if s.Wait != nil && *s.Wait > maxWaitTimeoutSeconds {
		fix = "set it to the longest idle time of your connection pools, at most 28800"
	}
	addNote("wait_timeout", s.Wait, fmt.Sprintf("the server closes a connection that has been idle for %s; pools must use or check their connections sooner, or they get the same error as in a failover", formatSeconds(s.Wait)), fix)
	addNote("interactive_timeout", s.Interactive, fmt.Sprintf("the server closes an interactive connection that has been idle for %s", formatSeconds(s.Interactive)),
		"")
	addNote("net_read_timeout", s.NetRead, fmt.Sprintf(
		"a client that stops sending in the middle of a statement keeps its session, and delays the drain of a switchover, for %s",
		formatSeconds(s.NetRead)), "")
	addNote("net_write_timeout", s.NetWrite, fmt.Sprintf(
		"a client that stops reading its result keeps its session, and delays the drain of a switchover, for %s",
		formatSeconds(s.NetWrite)), "")
	addNote("connect_timeout", s.Connect, fmt.Sprintf(
		"an incomplete login occupies a connection slot for %s", formatSeconds(s.Connect)), "")
	fix = ""
	if s.BackLog != nil && h.ClientConnections != nil && int64(h.ClientConnections.Connections) > *s.BackLog {
		fix = fmt.Sprintf("set it to more than %d: that many clients reconnect at once after a failover or switchover, and each one that exceeds the queue waits a second", h.ClientConnections.Connections)
	}
	addNote("back_log", s.BackLog, "this many clients can reconnect at once after a failover or switchover before one of them has to wait a second", fix)
	if s.Keepalive != nil {
		effect := "client sockets send keepalive probes according to the kernel's setting (net.ipv4.tcp_keepalive_time)"
		if *s.Keepalive > 0 {
			effect = fmt.Sprintf("client sockets send a keepalive probe after %s without traffic", formatSeconds(s.Keepalive))
		}
		addNote("tcp_keepalive_time", s.Keepalive, effect, "")
	}

	return all
}

func formatSeconds(v *int64) string {
	if v == nil {
		return "an unknown time"
	}
	return (time.Duration(*v) * time.Second).String()
}
