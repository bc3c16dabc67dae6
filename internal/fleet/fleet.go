package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// maxConcurrentQueries is the number of clusters that are queried at the same time.
const maxConcurrentQueries = 64

// Sources says where the clusters come from. The fleet is the union of all sources that are set.
type Sources struct {
	File string // the fleet file
	// Local lists the clusters of this host.
	Local func() ([]ClusterEntry, error)
	// EtcdEndpoints replaces the endpoints of the file's external etcd.
	EtcdEndpoints []string
	// Credentials are the defaults for values that the fleet file does not set.
	Credentials Credentials
	// Timeout is how long the agents of one cluster may take to respond. Zero means DefaultTimeout.
	Timeout time.Duration
}

// Fleet is a set of clusters. It rereads its sources (fleet file, local sockets, etcd) each time it
// lists the clusters, so that a long-running command notices new clusters and replaced credentials.
// It is safe for concurrent use.
type Fleet struct {
	sources Sources

	// listed is the last result of Clusters. It can be read while Clusters waits for etcd.
	listed atomic.Pointer[[]*Cluster]

	mu         sync.Mutex
	clusters   map[connectionKey]*Cluster
	discovered []ClusterEntry // the last list of the clusters in the external etcd
}

// InputError means that the fleet file, the filter or another setting is invalid.
type InputError struct{ error }

// InputErrorf returns an *InputError.
func InputErrorf(format string, args ...any) error { return &InputError{fmt.Errorf(format, args...)} }

// New returns a fleet. It does not read the sources yet.
func New(s Sources) *Fleet {
	s.Timeout = cmp.Or(s.Timeout, DefaultTimeout)
	return &Fleet{sources: s}
}

// Close closes the idle connections to the agents.
func (f *Fleet) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.clusters {
		c.close()
	}
}

// Clusters returns all clusters, sorted by name. It fails only if there are no clusters, the fleet
// file is invalid or the local clusters cannot be listed. Any other problem is reported when the
// affected cluster is queried.
func (f *Fleet) Clusters(ctx context.Context) ([]*Cluster, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	entries, err := f.listEntries(ctx)
	if err == nil && len(entries) == 0 {
		err = errors.New("the fleet has no clusters; add one with `baton fleet add`, or use --fleet, --sockets or --etcd")
	}
	if err != nil {
		return nil, &InputError{err}
	}
	markDuplicateNames(entries)

	files, current := fileCache{}, map[connectionKey]*Cluster{}
	var all []*Cluster
	for _, e := range entries {
		c, key := connect(e, files, f.sources.Timeout, f.clusters)
		all, current[key] = append(all, c), c
	}
	for key, c := range f.clusters {
		if current[key] == nil {
			c.close()
		}
	}
	f.clusters = current
	slices.SortStableFunc(all, func(a, b *Cluster) int { return cmp.Compare(a.Name, b.Name) })
	f.listed.Store(new(slices.Clone(all)))
	return all, nil
}

// CachedCluster returns a cluster from the last result of Clusters, without reading the sources.
func (f *Fleet) CachedCluster(name string) (*Cluster, error) {
	if all := f.listed.Load(); all != nil {
		if i := slices.IndexFunc(*all, func(c *Cluster) bool { return c.Name == name }); i >= 0 {
			return (*all)[i], nil
		}
	}
	return nil, fmt.Errorf("the fleet has no cluster %s", name)
}

// listEntries returns the cluster entries from all sources. An entry in the fleet file overrides a
// discovered cluster of the same name. If that entry lists no agents, the discovered agents are
// used.
func (f *Fleet) listEntries(ctx context.Context) (entries []ClusterEntry, err error) {
	var file File
	if f.sources.File != "" {
		if file, err = LoadFile(f.sources.File); err != nil {
			return nil, err
		}
	}
	var found []ClusterEntry
	if f.sources.Local != nil {
		if found, err = f.sources.Local(); err != nil {
			return nil, err
		}
	}
	if len(f.sources.EtcdEndpoints) > 0 {
		file.Etcd.Endpoints = f.sources.EtcdEndpoints
	}
	if len(file.Etcd.Endpoints) > 0 {
		if discovered, err := discoverInEtcd(ctx, file.Etcd, f.sources.Timeout); err != nil {
			entries = append(entries, ClusterEntry{Name: EtcdSourceName, err: err})
		} else {
			f.discovered = discovered
		}
		found = append(found, f.discovered...)
	}

	byName := map[string]ClusterEntry{}
	for _, e := range slices.Backward(found) { // a local socket is preferred to an address from etcd
		byName[e.Name] = e
	}
	for _, e := range file.Clusters {
		if same, ok := byName[e.Name]; len(e.Agents) == 0 && ok {
			e.Agents, e.err = same.Agents, same.err
		} else if len(e.Agents) == 0 {
			e.err = fmt.Errorf("%s lists no agents, and no other source has this cluster", e.place)
		}
		entries = append(entries, e)
	}
	for _, e := range file.Clusters {
		delete(byName, e.Name)
	}
	entries = slices.AppendSeq(entries, maps.Values(byName))
	for i := range entries {
		entries[i].Credentials = entries[i].withDefaults(file.withDefaults(f.sources.Credentials))
	}
	return entries, nil
}

// markDuplicateNames sets an error on all entries that share a name. Otherwise a command or the
// exported catalogue could confuse these clusters.
func markDuplicateNames(entries []ClusterEntry) {
	places := map[string][]string{}
	for _, e := range entries {
		places[e.Name] = append(places[e.Name], e.place)
	}
	for i, e := range entries {
		if all := places[e.Name]; len(all) > 1 {
			entries[i].err = fmt.Errorf("%d clusters have the name %s (%s): remove one, or move it to another fleet file",
				len(all), e.Name, strings.Join(all, ", "))
		}
	}
}

// QueryClusters queries the clusters and returns those that match the filter, sorted by name. A
// cluster for which the filter cannot be evaluated is included.
func (f *Fleet) QueryClusters(ctx context.Context, filter Filter) ([]Observation, error) {
	clusters, err := f.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	if err := filter.CheckClustersExist(clusters); err != nil {
		return nil, err
	}
	clusters = slices.DeleteFunc(clusters, func(c *Cluster) bool { return !filter.matchesNameAndLabels(c) })
	all := make([]Observation, len(clusters))
	var queries errgroup.Group
	queries.SetLimit(maxConcurrentQueries)
	for i, c := range clusters {
		queries.Go(func() error {
			all[i] = c.Observe(ctx)
			return nil
		})
	}
	_ = queries.Wait() // Each observation has its own error.
	if ctx.Err() != nil {
		return nil, fmt.Errorf("query the clusters: %w", ctx.Err())
	}
	markSharedVIPs(all)
	return filter.Select(all), nil
}

// markSharedVIPs records every VIP that several clusters have.
func markSharedVIPs(all []Observation) {
	owners := map[string][]string{}
	for _, o := range all {
		for _, vip := range o.vips() {
			owners[vip] = append(owners[vip], o.Cluster.Name)
		}
	}
	for i, o := range all {
		for _, vip := range o.vips() {
			if others := slices.DeleteFunc(slices.Clone(owners[vip]), func(name string) bool { return name == o.Cluster.Name }); len(others) > 0 {
				all[i].Conflicts = append(all[i].Conflicts, fmt.Sprintf("%s is also a VIP of %s", vip, joinFirstFewNames(others)))
			}
		}
	}
}

// vips returns the cluster's VIPs. For an agent that does not report the configured VIPs, they are
// those that the nodes have bound.
func (o Observation) vips() []string {
	all := slices.Concat(o.Status.WriterVIPs, o.Status.ReaderVIPs)
	for _, n := range o.Status.Nodes {
		all = append(append(all, n.Addresses...), n.Readers...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// joinFirstFewNames lists the first few names and counts the others.
func joinFirstFewNames(names []string) string {
	const shown = 3
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
