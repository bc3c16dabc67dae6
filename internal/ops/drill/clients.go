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

// clientSample records which clients were connected to which server at one moment.
type clientSample struct {
	startedAt, endedAt time.Time
	primary            cluster.NodeName
	logins             []convergence.NodeLogins
	drillConnections   convergence.Login // the drill's connections, as the servers list them
	errText            string            // why the sample failed; empty on success
}

// connectionCount returns the number of a client's connections to a server, without the drill's
// own. known is false if that server could not be queried.
func (l clientSample) connectionCount(n cluster.NodeName, user, host string) (count int, known bool) {
	i := slices.IndexFunc(l.logins, func(s convergence.NodeLogins) bool { return s.Node == n && s.ReadError == "" })
	if i < 0 {
		return 0, false
	}
	for _, c := range l.logins[i].Clients {
		if c.User == user && c.Host == host {
			count = c.Connections
		}
	}
	if n == l.primary && user == l.drillConnections.User && host == l.drillConnections.Host {
		count -= l.drillConnections.Connections
	}
	return max(count, 0), true
}

// trackClientReconnects returns the clients that were connected to the primary before the fault,
// with the time at which each reconnected.
func trackClientReconnects(before clientSample, after []clientSample, faultAt time.Time) (all []ClientReconnectResult, errorText string) {
	if before.errText != "" {
		return nil, before.errText
	}
	for _, s := range before.logins {
		if s.Node != before.primary {
			continue
		}
		for _, c := range s.Clients {
			if count, _ := before.connectionCount(s.Node, c.User, c.Host); count > 0 {
				all = append(all, trackClientReconnect(ClientReconnectResult{User: c.User, Host: c.Host, Before: count, After: count}, before, after, faultAt))
			}
		}
		errorText = s.ReadError
	}
	return all, errorText
}

// trackClientReconnect determines when a client reconnected to the primary and stayed connected.
func trackClientReconnect(c ClientReconnectResult, before clientSample, after []clientSample, faultAt time.Time) ClientReconnectResult {
	last := before.primary
	for _, l := range after {
		others := 0 // connections that the client already had while this server was a replica
		if l.primary != before.primary {
			others, _ = before.connectionCount(l.primary, c.User, c.Host)
		}
		count, known := l.connectionCount(l.primary, c.User, c.Host)
		c.After = max(count-others, 0)
		switch connected := known && c.After > 0; {
		case !connected:
			c.Missing, c.Back = true, nil
		case c.Missing || l.primary != last:
			c.Missing, c.Back = false, new(timeline.Millis(l.endedAt.Sub(faultAt)))
		}
		last = l.primary
	}
	return c
}

// clientSampler periodically records which clients are connected to which server during a drill.
// The first sample is taken before the fault.
type clientSampler struct {
	mu      sync.Mutex
	samples []clientSample
}

// sampleInterval is how often the servers' connection lists are read. Reading them is expensive if
// there are many clients.
const sampleInterval = 500 * time.Millisecond

func (ls *clientSampler) run(ctx context.Context, d *drill) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			ls.takeSample(ctx, d)
		}
	}
}

func (ls *clientSampler) takeSample(ctx context.Context, d *drill) {
	limited, cancel := context.WithTimeout(ctx, 5*time.Second) // limit the request, because the drill's fault may have frozen the agent
	defer cancel()
	l := clientSample{startedAt: time.Now()}
	if d.dbClient != nil {
		l.drillConnections = d.dbClient.currentConnections()
	}
	st, err := d.Agent.Status(limited)
	if err == nil {
		l.primary = st.Primary
		l.logins, err = d.Agent.ConnectedClients(limited)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		l.errText = err.Error()
	}
	l.endedAt = time.Now()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.samples = append(ls.samples, l)
}

func (ls *clientSampler) clientReconnects(faultAt time.Time) (all []ClientReconnectResult, errorText string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(ls.samples) == 0 {
		return nil, "no sample of the connections was taken"
	}
	after := slices.DeleteFunc(slices.Clone(ls.samples), func(l clientSample) bool { return l.startedAt.Before(faultAt) })
	return trackClientReconnects(ls.samples[0], after, faultAt)
}

// allReconnected reports whether all clients have reconnected.
func (ls *clientSampler) allReconnected(faultAt time.Time) bool {
	all, _ := ls.clientReconnects(faultAt)
	return !slices.ContainsFunc(all, func(c ClientReconnectResult) bool { return c.Missing })
}
