package drill

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// look is who was connected to which server at one moment.
type look struct {
	began, ended time.Time
	primary      cluster.NodeName
	logins       []convergence.NodeLogins
	own          convergence.Login // the drill's connections, as the servers list them
	why          string            // it is not known
}

// at counts a client's connections to a server; known is false if that was not asked.
func (l look) at(n cluster.NodeName, user, host string) (count int, known bool) {
	i := slices.IndexFunc(l.logins, func(s convergence.NodeLogins) bool { return s.Node == n && s.ReadError == "" })
	if i < 0 {
		return 0, false
	}
	for _, c := range l.logins[i].Clients {
		if c.User == user && c.Host == host {
			count = c.Connections
		}
	}
	if n == l.primary && user == l.own.User && host == l.own.Host {
		count -= l.own.Connections
	}
	return max(count, 0), true
}

// clientsOf says who was connected to the primary before something was broken, and when he
// was back.
func clientsOf(before look, after []look, broken time.Time) (all []Client, why string) {
	if before.why != "" {
		return nil, before.why
	}
	for _, s := range before.logins {
		if s.Node != before.primary {
			continue
		}
		for _, c := range s.Clients {
			if count, _ := before.at(s.Node, c.User, c.Host); count > 0 {
				all = append(all, follow(Client{User: c.User, Host: c.Host, Before: count, After: count}, before, after, broken))
			}
		}
		why = s.ReadError
	}
	return all, why
}

// follow finds out when a client was with the primary for good.
func follow(c Client, before look, after []look, broken time.Time) Client {
	last := before.primary
	for _, l := range after {
		others := 0 // that it has had at this server all the time, as one that reads
		if l.primary != before.primary {
			others, _ = before.at(l.primary, c.User, c.Host)
		}
		count, known := l.at(l.primary, c.User, c.Host)
		c.After = max(count-others, 0)
		switch there := known && c.After > 0; {
		case !there:
			c.Missing, c.Back = true, nil
		case c.Missing || l.primary != last:
			c.Missing, c.Back = false, new(timeline.Millis(l.ended.Sub(broken)))
		}
		last = l.primary
	}
	return c
}

// looks are those of a drill. The first was taken before anything was broken.
type looks struct {
	mu  sync.Mutex
	all []look
}

// lookEvery is how often the servers' lists are read: they are long where there are many clients.
const lookEvery = 500 * time.Millisecond

func (ls *looks) run(ctx context.Context, d *drill) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			ls.take(ctx, d)
		}
	}
}

func (ls *looks) take(ctx context.Context, d *drill) {
	limited, cancel := context.WithTimeout(ctx, 5*time.Second) // the agent may hang: that may be the drill
	defer cancel()
	l := look{began: time.Now()}
	if d.way != nil {
		l.own = d.way.connections()
	}
	st, err := d.Daemon.Status(limited)
	if err == nil {
		l.primary = st.Primary
		l.logins, err = d.Daemon.Logins(limited)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		l.why = err.Error()
	}
	l.ended = time.Now()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.all = append(ls.all, l)
}

func (ls *looks) clients(broken time.Time) (all []Client, why string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(ls.all) == 0 {
		return nil, "nobody has looked"
	}
	after := slices.DeleteFunc(slices.Clone(ls.all), func(l look) bool { return l.began.Before(broken) })
	return clientsOf(ls.all[0], after, broken)
}

// allBack reports that nobody is waited for any more.
func (ls *looks) allBack(broken time.Time) bool {
	all, _ := ls.clients(broken)
	return !slices.ContainsFunc(all, func(c Client) bool { return c.Missing })
}
