package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/clock"
)

// pollStagger is the delay between the first queries of two clusters, so that a large fleet is not
// queried all at once.
const pollStagger = 4 * time.Millisecond

var errNotQueried = errors.New("the cluster has not been queried yet")

// Monitor keeps a recent observation of every cluster in memory. Each cluster is polled on its own,
// so clusters that do not respond delay no others.
type Monitor struct {
	fleet    *Fleet
	filter   Filter
	interval time.Duration

	mu      sync.Mutex
	polls   []*clusterPollState // in the order of the clusters
	listErr error               // why the sources could not be read again
	// wasListed is true once all sources have listed their clusters.
	wasListed bool
}

// clusterPollState is the state of one cluster's polling. Monitor.mu guards the fields.
type clusterPollState struct {
	last Observation
	// lastKnown is the newest status, also if later queries have failed.
	lastKnown api.Status
	stop      context.CancelFunc
}

// View is the state of the fleet at one moment.
type View struct {
	// Observations has no status that is older than Monitor.MaxAge.
	Observations []Observation
	// Filter is the monitor's filter, which the observations match.
	Filter Filter
	// ListErr is set if the sources cannot be read. The clusters are then those of the last valid list.
	ListErr error
}

// NewMonitor returns a monitor of the clusters that match a filter. It fails if the sources or the
// filter are invalid.
func NewMonitor(ctx context.Context, f *Fleet, filter Filter, interval time.Duration) (*Monitor, error) {
	clusters, err := f.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	if err := filter.CheckClustersExist(clusters); err != nil {
		return nil, err
	}
	m := &Monitor{fleet: f, filter: filter, interval: interval}
	m.setClusters(clusters)
	return m, nil
}

// Interval returns the time between two queries of a cluster.
func (m *Monitor) Interval() time.Duration { return m.interval }

// MaxAge returns the age after which an observation is too old to show. An observation normally
// never gets this old, unless this process was suspended or is overloaded.
func (m *Monitor) MaxAge() time.Duration { return 2 * (m.interval + m.fleet.sources.Timeout) }

// Run polls the clusters and reads the sources again, until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) {
	var pollers sync.WaitGroup
	defer pollers.Wait()
	for {
		m.mu.Lock()
		delay := time.Duration(0)
		for _, p := range m.polls {
			if p.stop == nil {
				pollCtx, stop := context.WithCancel(ctx)
				c, firstDelay := p.last.Cluster, delay
				pollers.Go(func() { m.pollCluster(pollCtx, c, p, firstDelay) })
				p.stop, delay = stop, delay+pollStagger
			}
		}
		m.mu.Unlock()
		if !clock.Sleep(ctx, m.interval) {
			return
		}

		clusters, err := m.fleet.Clusters(ctx)
		m.mu.Lock()
		if m.listErr = err; err == nil {
			m.setClusters(clusters)
		}
		m.mu.Unlock()
	}
}

// setClusters replaces the list of clusters, and stops polling those that are no longer listed.
func (m *Monitor) setClusters(clusters []*Cluster) {
	previous, lastKnown := map[*Cluster]*clusterPollState{}, map[string]api.Status{}
	for _, p := range m.polls {
		previous[p.last.Cluster], lastKnown[p.last.Cluster.Name] = p, p.lastKnown
	}
	m.polls = nil
	for _, c := range clusters {
		if !m.filter.matchesNameAndLabels(c) {
			continue
		}
		p := previous[c]
		if p == nil {
			p = &clusterPollState{last: Observation{Cluster: c, At: time.Now(), Err: errNotQueried}, lastKnown: lastKnown[c.Name]}
		}
		m.polls = append(m.polls, p)
		delete(previous, c)
	}
	for _, p := range previous {
		p.stop()
	}
	m.wasListed = m.wasListed || !slices.ContainsFunc(clusters, func(c *Cluster) bool { return c.Name == EtcdSourceName })
}

func (m *Monitor) pollCluster(ctx context.Context, c *Cluster, p *clusterPollState, delay time.Duration) {
	for ; clock.Sleep(ctx, delay); delay = m.interval {
		o := c.Observe(ctx)
		if ctx.Err() != nil {
			return
		}
		m.mu.Lock()
		if p.last = o; o.Err == nil {
			p.lastKnown = o.Status
		}
		m.mu.Unlock()
	}
}

// View returns the state of the fleet at the given time.
func (m *Monitor) View(now time.Time) View {
	m.mu.Lock()
	v := View{Filter: m.filter, ListErr: m.listErr, Observations: make([]Observation, len(m.polls))}
	for i, p := range m.polls {
		v.Observations[i] = p.last
	}
	m.mu.Unlock()
	for i, o := range v.Observations {
		// Use the larger of the monotonic age and the wall clock age: the monotonic clock stops
		// while the host is suspended, and the wall clock can be set back.
		if age := max(now.Sub(o.At), now.Round(0).Sub(o.At)); o.Err == nil && age > m.MaxAge() {
			v.Observations[i] = Observation{Cluster: o.Cluster, At: o.At, Err: fmt.Errorf("the last response is more than %s old", m.MaxAge())}
		}
	}
	markSharedVIPs(v.Observations)
	v.Observations = m.filter.Select(v.Observations)
	return v
}

// IsFirstQueryPending reports whether a monitor has not finished its first query of the cluster.
func (o Observation) IsFirstQueryPending() bool { return o.Err == errNotQueried }
