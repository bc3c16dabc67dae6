package advise

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// What stands in for facts that are not known: profile balanced, the servers' default, and
// the longest statement of most applications.
const (
	usualLease   = 2 * time.Second
	usualWait    = 8 * time.Hour
	usualLongest = time.Minute
)

// rules are how long things may take for a client of a cluster. All kinds of clients take
// them from here.
type rules struct {
	connect, acquire, read, write, check limit // of one try, of all, of an answer, of a ping
	lifetime, idle, ping                 limit // of a connection in a pool
	names                                limit // how long the answer of a resolver is kept; zero: no name leads in

	probe   probes // of one connection
	patient probes // of all programs of a host
	retry   Retry

	wait  time.Duration // the servers' wait_timeout
	facts Facts
}

// limit is a length of time, and why it is that long.
type limit struct {
	is  time.Duration
	why string
}

// probes are TCP's own questions to a silent peer.
type probes struct {
	idle, every limit
	count       int
	unanswered  limit // how long something sent may wait for its acknowledgement
}

func rulesOf(f Facts) (r rules) {
	r.facts = f
	lease := cmp.Or(f.Lease, usualLease)
	longest := cmp.Or(f.Longest, usualLongest)
	r.wait = cmp.Or(f.WaitTimeout, usualWait)

	// A second is enough for the election, the promotion and the address.
	outage := whole(lease + time.Second)

	// The system repeats a connect that nobody answers after 1, 3 and 7 s: past that, a new
	// one is sooner with the new primary.
	r.connect = because(min(outage, 5*time.Second), "one try to connect: about as long as a switch (%s); then a new try is quicker", outage)
	r.acquire = because(max(10*time.Second, 3*outage), "waiting for a connection: longer than a switch (%s), so that the program waits and does not fail", outage)
	r.read = because(longest+outage, "waiting for an answer: the longest statement (%s) and a switch; a shorter time ends slow statements", longest)
	r.write = because(r.acquire.is, "waiting until the server takes what is sent")
	r.check = because(min(max(whole(lease/2), time.Second), 3*time.Second), "waiting for the answer to a ping: then the connection is given up")

	r.lifetime = because(min(30*time.Minute, (r.wait*9/10).Truncate(time.Second)),
		"age of a connection: less than wait_timeout (%s), after which the server ends idle ones", r.wait)
	r.idle = because((r.lifetime.is / 3).Truncate(time.Second), "idle for so long: the pool closes it, well before the server does")
	r.ping = because(min(30*time.Second, r.lifetime.is/2), "between two pings of an idle connection")

	if way, is := f.name(); is {
		r.names = limit{max(way.Kept, time.Second),
			fmt.Sprintf("the JVM's memory for names: as short as the time to live of %s, which leads elsewhere after a switch", way.Host)}
	}

	// A silence that the cluster forgives its own primary ends no connection either.
	silence := whole(lease)
	r.probe = probes{idle: because(silence, "silence before TCP asks whether the server's host is there"),
		every: because(time.Second, "between two such questions"), count: 3,
		unanswered: because(silence+2*time.Second, "the same for data that is not acknowledged; the system waits a quarter of an hour")}
	r.patient = probes{idle: because(max(10*time.Second, silence),
		"silence before TCP asks whether the server's host is there, for all programs of this host or container"),
		every: because(max(3*time.Second, whole(silence/2)), "between two such questions"), count: 3}

	r.retry = Retry{FirstMS: 50, MostMS: 1000, ForMS: r.acquire.is.Milliseconds()}
	return r
}

// because makes a limit. The reason may name another length of time.
func because(is time.Duration, why string, other ...time.Duration) limit {
	for _, d := range other {
		why = fmt.Sprintf(why, short(d))
	}
	return limit{is, why}
}

// server is the wait_timeout that suits both sides: pools need some time, and a forgotten
// session holds its locks that long.
func (r rules) server() Setting {
	wait := min(max(r.wait, time.Hour), 8*time.Hour)
	l := because(wait, "long enough for pools, and forgotten sessions end")
	if wait != r.wait {
		l = because(wait, "it is %s: pools do well with an hour or more, and forgotten sessions should end within 8 hours", r.wait)
	}
	return l.seconds(Server, "wait_timeout")
}

// atLeast is for drivers that take nothing shorter.
func (l limit) atLeast(least time.Duration) limit {
	if l.is < least {
		return limit{least, l.why + fmt.Sprintf(" (no less than %s can be set)", short(least))}
	}
	return l
}

func (l limit) as(where Where, key, value string) Setting {
	if l.is == 0 {
		return Setting{} // it does not apply here
	}
	return is(where, key, value, l.why)
}

func (l limit) millis(where Where, key string) Setting {
	return l.as(where, key, strconv.FormatInt(l.is.Milliseconds(), 10))
}

func (l limit) seconds(where Where, key string) Setting {
	return l.as(where, key, strconv.FormatInt(int64(whole(l.is)/time.Second), 10))
}

// duration is as Go writes it.
func (l limit) duration(where Where, key string) Setting { return l.as(where, key, short(l.is)) }

// sockets are the options of one socket, by the names that all languages have for them.
func (p probes) sockets() []Setting {
	all := []Setting{p.idle.seconds(Driver, "TCP_KEEPIDLE"), p.every.seconds(Driver, "TCP_KEEPINTVL"),
		p.questions(Driver, "TCP_KEEPCNT"), p.unanswered.millis(Driver, "TCP_USER_TIMEOUT")}
	for i := range all {
		all[i].Call = setsockopt
	}
	return all
}

const setsockopt = "setsockopt"

// system are the kernel's settings for programs that cannot set their own.
func (p probes) system() []Setting {
	return []Setting{p.idle.seconds(System, "net.ipv4.tcp_keepalive_time"),
		p.every.seconds(System, "net.ipv4.tcp_keepalive_intvl"), p.questions(System, "net.ipv4.tcp_keepalive_probes"),
		is(System, "net.ipv4.tcp_retries2", "6", "tries to send a statement to a silent host: 25 s; by default a quarter of an hour")}
}

func (p probes) questions(where Where, key string) Setting {
	return is(where, key, strconv.Itoa(p.count), "questions without an answer that end the connection")
}

// primaryOnly is the first statement on a connection, and fails on a server that is read-only
// (error 1242): the subquery has two rows there. It has no comma, at which Spring would split a list.
func primaryOnly(where Where, key string) Setting {
	return is(where, key, "SET @read_only = (SELECT 0 UNION SELECT @@read_only <> 'OFF')",
		"fails on a read-only server, so that no pool keeps a former primary; leave it out where you read from replicas")
}

// is is a setting that does not depend on the cluster.
func is(where Where, key, value, reason string) Setting {
	return Setting{Where: where, Key: key, Value: value, Reason: reason}
}

// by names the call that takes a setting.
func (s Setting) by(call string) Setting {
	s.Call = call
	return s
}

// whole rounds up to seconds.
func whole(d time.Duration) time.Duration {
	return (d + time.Second - 1).Truncate(time.Second)
}
