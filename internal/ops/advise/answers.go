package advise

import (
	"fmt"
	"strings"
)

// answers are to what people ask after their first switch.
func answers(r rules) []Answer {
	all := []Answer{
		{"How often should clients look for half-open connections?", fmt.Sprintf(
			"TCP does it: after %s of silence, or %s where the kernel's settings are for all programs. Beside that a pool's ping every %s is enough. Baton has the clients of a dead host reset as well, but does not reach all of them.",
			short(r.probe.idle.is), short(r.patient.idle.is), short(r.ping.is))},
		{"Is it safe to repeat a request after error 1290 (read-only)?",
			"Only a single INSERT, UPDATE, DELETE or SELECT in autocommit mode, or a whole transaction of such statements on InnoDB tables. A procedure, a compound statement or a multi-statement request may have committed a part of its work before the error. Close the connection in either case."},
		{"What should wait_timeout be on the server?",
			"From 1 to 8 hours. A switch needs no shorter one: the old primary's sessions are ended then."},
		{"How do the pools' lifetimes relate to it?", fmt.Sprintf(
			"wait_timeout (%s) > greatest age (%s) > idle time (%s) > ping (%s). Else the server ends connections that the pool still hands out.",
			short(r.wait), short(r.lifetime.is), short(r.idle.is), short(r.ping.is))},
	}

	if len(r.facts.Proxies) > 0 {
		all = append(all, Answer{"What of the proxies' own limits?", fmt.Sprintf(
			"Through %s, a connection that is idle ends by the proxy's limit as well (HAProxy: timeout client and timeout server; nginx: proxy_timeout; ProxySQL: mysql-wait_timeout): make that longer than the ping.",
			strings.Join(r.facts.Proxies, ", "))})
	}
	if r.names.is > 0 {
		all = append(all, Answer{"What of the resolvers between clients and a name?", fmt.Sprintf(
			"They may keep an answer for %s, its time to live. Set no minimum (Unbound: cache-min-ttl; dnsmasq: min-cache-ttl), and serve nothing that has expired (Unbound: serve-expired).",
			short(r.names.is))})
	}
	return all
}
