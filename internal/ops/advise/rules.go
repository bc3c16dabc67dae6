package advise

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// Values assumed for unknown properties of the cluster: the lease duration of the balanced profile,
// and the servers' default wait_timeout.
const (
	defaultLease       = 2 * time.Second
	defaultWaitTimeout = 8 * time.Hour
)

// sysctlRetransmissionTime is how long Linux retransmits TCP data before it gives up, with the
// recommended value of net.ipv4.tcp_retries2.
const sysctlRetransmissionTime = 25 * time.Second

// recommendedTimeouts holds the recommended time limits for the clients of a cluster. All client
// kinds take their values from it.
type recommendedTimeouts struct {
	connect, acquireConnection, pingTimeout durationWithReason // timeouts of client operations
	read, write                             durationWithReason // statement timeouts; zero unless the user passes --longest
	lifetime, idle, pingInterval            durationWithReason // time limits of a pooled connection
	dnsTTL                                  durationWithReason // DNS cache time; zero if clients use no DNS name

	socketKeepalive tcpKeepaliveParams // TCP keepalive for one connection
	systemKeepalive tcpKeepaliveParams // TCP keepalive for all programs on a host
	retry           RetryPolicy

	outage      time.Duration // the estimated duration of a failover
	waitTimeout time.Duration // the servers' wait_timeout
	// otherSiteOutage is the outage time of a failover to another site, for a client that resolves
	// a DNS name to the current site's VIP. It is zero for other clients.
	otherSiteOutage time.Duration
	clusterInfo     ClusterInfo
}

// durationWithReason is a duration with the reason for its value.
type durationWithReason struct {
	value  time.Duration
	reason string
	caveat string // see Setting.caveat
}

// tcpKeepaliveParams holds TCP keepalive parameters.
type tcpKeepaliveParams struct {
	idle, interval durationWithReason
	count          int
	userTimeout    durationWithReason // how long data may remain unsent or unacknowledged; zero if it is not needed
}

func deriveTimeouts(f ClusterInfo) (r recommendedTimeouts) {
	r.clusterInfo = f
	lease := cmp.Or(f.Lease, defaultLease)
	r.waitTimeout = cmp.Or(f.WaitTimeout, defaultWaitTimeout)

	// Estimate the outage as the lease plus one second for the election, the promotion and the VIP
	// move.
	outage := ceilSeconds(lease + time.Second)
	r.outage = outage

	// Limit a connection attempt to 5 s. The kernel retransmits an unanswered SYN only after 1, 3
	// and 7 s, so a new attempt reaches the new primary sooner than a longer wait.
	r.connect = newDurationWithReason(min(outage, 5*time.Second), "timeout of one connection attempt: about as long as a failover (%s); after that a new attempt is faster", outage)
	r.acquireConnection = newDurationWithReason(max(10*time.Second, 3*outage), "time to wait for a connection: longer than a failover (%s), so that the program waits instead of failing", outage)
	if name := f.preferredAddress(); f.HasSiteVIPs && name.Name {
		// A connection attempt that starts just before the TTL ends still goes to the old site's VIP.
		r.otherSiteOutage = outage + name.TTL + r.connect.value
		r.acquireConnection = newDurationWithReason(max(r.acquireConnection.value, r.otherSiteOutage+outage),
			"time to wait for a connection: longer than a failover to another site, including the TTL (%s), so that the program waits instead of failing", r.otherSiteOutage)
	}
	if longest := f.LongestStatement; longest > 0 {
		r.read = newDurationWithReason(longest+outage, "read timeout, only with --longest: the longest statement (%s) plus a failover", longest)
		r.read.caveat = fmt.Sprintf("{key} aborts every statement that takes longer than %s, including reports and schema migrations.", formatDuration(r.read.value))
		r.write = newDurationWithReason(r.read.value, "write timeout, only with --longest: the server reads no data while a statement waits for a lock")
	}
	r.pingTimeout = newDurationWithReason(min(max(ceilSeconds(lease/2), time.Second), 3*time.Second), "ping timeout: after it the connection is closed")

	r.lifetime = newDurationWithReason(min(30*time.Minute, (r.waitTimeout*9/10).Truncate(time.Second)),
		"maximum connection lifetime: less than wait_timeout (%s), after which the server closes idle connections", r.waitTimeout)
	r.idle = newDurationWithReason((r.lifetime.value / 3).Truncate(time.Second), "idle timeout: the pool closes the connection well before the server does")
	r.pingInterval = newDurationWithReason(min(30*time.Second, r.lifetime.value/2), "interval between pings of an idle connection")

	if way, ok := f.dnsNameWithShortestTTL(); ok {
		r.dnsTTL = durationWithReason{value: max(way.TTL, time.Second),
			reason: fmt.Sprintf("the JVM's DNS cache time: as short as the TTL of %s, which points to another server after a failover", way.Host)}
	}

	// Client connections must survive any stall of the primary that is too short to cause a
	// failover.
	idleTime := ceilSeconds(lease)
	r.socketKeepalive = tcpKeepaliveParams{idle: newDurationWithReason(idleTime, "idle time before the first TCP keepalive probe"),
		interval: newDurationWithReason(time.Second, "interval between keepalive probes"), count: 3}
	if !f.canResetConnectionsAfterHostLoss() {
		// TCP_USER_TIMEOUT also counts the time in which the server's receive window is closed.
		r.socketKeepalive.userTimeout = newDurationWithReason(idleTime+2*time.Second, "timeout for unacknowledged data, only with a DNS name or site VIPs: the system default is about 15 minutes")
		r.socketKeepalive.userTimeout.caveat = "{key} also aborts a LOAD DATA LOCAL that waits this long for a lock. Remove it for bulk loads."
	}
	r.systemKeepalive = tcpKeepaliveParams{idle: newDurationWithReason(max(10*time.Second, idleTime),
		"idle time before the first TCP keepalive probe, for all programs on this host or in this container"),
		interval: newDurationWithReason(max(3*time.Second, ceilSeconds(idleTime/2)), "interval between keepalive probes"), count: 3}

	r.retry = RetryPolicy{InitialMS: 50, MaxMS: 1000, TotalMS: r.acquireConnection.value.Milliseconds()}
	return r
}

// newDurationWithReason returns a recommended timeout with its explanation. If the optional
// duration is given, the explanation is a format string into which that duration is inserted.
func newDurationWithReason(value time.Duration, why string, formatArgs ...time.Duration) durationWithReason {
	for _, d := range formatArgs {
		why = fmt.Sprintf(why, formatDuration(d))
	}
	return durationWithReason{value: value, reason: why}
}

// serverWaitTimeoutSetting returns the recommended wait_timeout of the servers. The value must be
// long enough for connection pools. It must not be too long, because an abandoned session holds its
// locks until the timeout.
func (r recommendedTimeouts) serverWaitTimeoutSetting() Setting {
	wait := min(max(r.waitTimeout, time.Hour), 8*time.Hour)
	l := newDurationWithReason(wait, "long enough for pools, and abandoned sessions are still closed")
	if wait != r.waitTimeout {
		l = newDurationWithReason(wait, "it is %s: pools need an hour or more, and abandoned sessions should be closed within 8 hours", r.waitTimeout)
	}
	return l.toSecondsSetting(Server, "wait_timeout")
}

// atLeast raises the recommended timeout to the minimum that the client driver accepts.
func (l durationWithReason) atLeast(least time.Duration) durationWithReason {
	if l.value < least {
		l.value, l.reason = least, l.reason+fmt.Sprintf(" (the minimum is %s)", formatDuration(least))
	}
	return l
}

func (l durationWithReason) toSetting(where SettingLocation, key, value string) Setting {
	if l.value == 0 {
		return Setting{} // the setting does not apply
	}
	return Setting{Where: where, Key: key, Value: value, Reason: l.reason, caveat: l.caveat}
}

func (l durationWithReason) toMillisecondsSetting(where SettingLocation, key string) Setting {
	return l.toSetting(where, key, strconv.FormatInt(l.value.Milliseconds(), 10))
}

func (l durationWithReason) toSecondsSetting(where SettingLocation, key string) Setting {
	return l.toSetting(where, key, strconv.FormatInt(int64(ceilSeconds(l.value)/time.Second), 10))
}

// toGoDurationSetting returns a client setting whose value is in Go's duration format.
func (l durationWithReason) toGoDurationSetting(where SettingLocation, key string) Setting {
	return l.toSetting(where, key, formatDuration(l.value))
}

// socketOptions returns the keepalive settings as socket options, whose names are the same in all
// languages.
func (p tcpKeepaliveParams) socketOptions() []Setting {
	all := []Setting{p.idle.toSecondsSetting(Driver, "TCP_KEEPIDLE"), p.interval.toSecondsSetting(Driver, "TCP_KEEPINTVL"),
		p.probeCountSetting(Driver, "TCP_KEEPCNT"), p.userTimeout.toMillisecondsSetting(Driver, "TCP_USER_TIMEOUT")}
	for i := range all {
		all[i].Call = setsockopt
	}
	return all
}

const setsockopt = "setsockopt"

// sysctlSettings returns the keepalive settings as kernel settings, for programs that cannot set
// socket options.
func (p tcpKeepaliveParams) sysctlSettings() []Setting {
	return []Setting{p.idle.toSecondsSetting(System, "net.ipv4.tcp_keepalive_time"),
		p.interval.toSecondsSetting(System, "net.ipv4.tcp_keepalive_intvl"), p.probeCountSetting(System, "net.ipv4.tcp_keepalive_probes"),
		fixedSetting(System, "net.ipv4.tcp_retries2", "6", "retransmissions to a host that does not respond: "+
			formatDuration(sysctlRetransmissionTime)+" in total; the default is about 15 minutes")}
}

func (p tcpKeepaliveParams) probeCountSetting(where SettingLocation, key string) Setting {
	return fixedSetting(where, key, strconv.Itoa(p.count), "number of unanswered keepalive probes after which the connection is closed")
}

// rejectReadOnlyStatement is an SQL statement that deliberately fails on a read-only server, where
// its subquery returns two rows (error 1242). It must not contain a comma, because Spring would
// split the statement into a list.
const rejectReadOnlyStatement = "SET @read_only = (SELECT 0 UNION SELECT @@read_only <> 'OFF')"

// rejectReadOnlySetting returns a setting that runs rejectReadOnlyStatement on every new
// connection. It returns an empty setting if clients may use ProxySQL, because the statement would
// make ProxySQL lock the session to one hostgroup.
func (r recommendedTimeouts) rejectReadOnlySetting(where SettingLocation, key string) Setting {
	if r.clusterInfo.HasProxySQL {
		return Setting{}
	}
	s := fixedSetting(where, key, rejectReadOnlyStatement, "fails on a read-only server, so that the pool keeps no connection to a former primary")
	s.caveat = "SET @read_only fails with error 1242 on a read-only server, on purpose. Remove it for replicas and behind ProxySQL."
	return s
}

// poolExhaustedTimeout returns the recommended time to wait for a free connection when all
// connections of a pool are in use. It is for pools that do not retry a failed connection attempt.
// The generated code retries such attempts instead.
func (r recommendedTimeouts) poolExhaustedTimeout() durationWithReason {
	return newDurationWithReason(r.acquireConnection.value, "time to wait while all connections are in use: it does not cover a failed connection attempt, which the code to paste retries")
}

// fixedSetting returns a setting whose value does not depend on the cluster.
func fixedSetting(where SettingLocation, key, value, reason string) Setting {
	return Setting{Where: where, Key: key, Value: value, Reason: reason}
}

// withSetterFunction sets the function that applies the setting.
func (s Setting) withSetterFunction(call string) Setting {
	s.Call = call
	return s
}

// ceilSeconds rounds d up to whole seconds.
func ceilSeconds(d time.Duration) time.Duration {
	return (d + time.Second - 1).Truncate(time.Second)
}
