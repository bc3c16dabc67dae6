package lab

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
)

// A clusterPlan holds the names and numbers that differ between the kinds of cluster.
type clusterPlan struct {
	name       string
	nodeNames  []string // all data nodes that the cluster can have
	firstHost  int      // last byte of the first data node's addresses
	vip        int      // last group of the VIPs
	portOffset int      // added to the ports of the agents and the database servers
}

// serviceNodeNames lists the names of all data nodes that a service lab can have.
var serviceNodeNames = [len(dataNodeNames)]string{"lb1", "lb2", "lb3", "lb4", "lb5", "lb6", "lb7"}

// databaseClusterNames lists the names of the database clusters that can share a lab's hosts.
var databaseClusterNames = [...]string{clusterName, "billing", "orders", "search", "stock", "users", "mail", "audit"}

func (l *Layout) plan() clusterPlan {
	switch {
	case l.Isolation == Loopback:
		_, offset := l.loopbackRange()
		return clusterPlan{name: clusterName, nodeNames: dataNodeNames[:], firstHost: 11, portOffset: offset}
	case l.Service == nil:
		return clusterPlan{name: databaseClusterNames[l.Instance], nodeNames: dataNodeNames[:], firstHost: 11,
			vip: 50 + l.Instance, portOffset: 10 * l.Instance}
	case l.Parent == nil:
		return clusterPlan{name: "edge", nodeNames: serviceNodeNames[:], firstHost: 21, vip: 60}
	}
	return clusterPlan{name: "edge2", nodeNames: serviceNodeNames[:], firstHost: 21, vip: 61, portOffset: 10}
}

// ClusterName returns the name of the lab's cluster.
func (l *Layout) ClusterName() string { return l.plan().name }

// agentPort returns the port that this cluster's agents use in place of PeerPort, LinkPort or
// HTTPPort.
func (l *Layout) agentPort(standard int) int { return standard + l.plan().portOffset }

// serverPort returns the port that this cluster's database servers use in place of Port.
func (l *Layout) serverPort() int { return Port + l.plan().portOffset }

// AddDatabase adds another database cluster to a running lab, with its own servers, agents and VIPs
// on the same hosts. Each added cluster needs a different instance number, from 1. Down removes it
// together with l.
func (l *Lab) AddDatabase(ctx context.Context, instance int, progress io.Writer) (*Lab, error) {
	o := l.Options
	switch {
	case instance < 1 || instance >= len(databaseClusterNames):
		return nil, fmt.Errorf("%w: instance %d: use 1 to %d", ErrInvalidOptions, instance, len(databaseClusterNames)-1)
	case o.Service != nil || l.Parent != nil || o.Manager != ManagerBaton || o.Store != StoreEmbedded ||
		o.Adopt || o.Observe || o.Defaults || o.Disks || o.Readers || o.RoutedSites || o.HostNames || len(o.Endpoints) > 0:
		return nil, fmt.Errorf("%w: another database cluster needs a plain database lab with Baton and an embedded store", ErrInvalidOptions)
	}
	added := &Layout{Options: o, Parent: l.Layout, Instance: instance, Secrets: newSecrets()}
	return addCluster(ctx, added, progress)
}

// AddService adds a second cluster to a running service lab. It has the same nodes and protects the
// same program, with its own agents and VIPs. Down removes it together with l.
func (l *Lab) AddService(ctx context.Context, s ServiceOptions, progress io.Writer) (*Lab, error) {
	if l.Options.Service == nil || l.Parent != nil || l.Manager != ManagerBaton || l.Options.Store != StoreEmbedded {
		return nil, fmt.Errorf("%w: a second cluster needs a service lab with Baton and an embedded store", ErrInvalidOptions)
	}
	added := &Layout{Options: l.Options, Parent: l.Layout, Secrets: newSecrets()}
	s.Program, s.Config = l.Options.Service.Program, ""
	added.Service, added.Endpoints, added.ExtraEndpoints = &s, nil, nil
	if err := added.validateService(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	return addCluster(ctx, added, progress)
}

// addCluster starts a cluster on the hosts of its parent.
func addCluster(ctx context.Context, added *Layout, progress io.Writer) (*Lab, error) {
	added.Dir = added.Parent.path(added.ClusterName())
	return create(ctx, added, func(ctx context.Context, l *Lab) error {
		return RunSteps(
			l.makeDirs,
			func() error { return l.program.setUp(ctx, progress) },
			func() error { return l.Agents.setUp(ctx) },
			func() error { return l.WaitSteady(ctx) },
		)
	})
}

// addedClusters returns the labs that AddService and AddDatabase have added to this one.
func (l *Layout) addedClusters() ([]*Lab, error) {
	files, err := filepath.Glob(l.path("*", stateFile))
	if err != nil {
		return nil, fmt.Errorf("list the clusters of the lab: %w", err)
	}
	var all []*Lab
	for _, f := range files {
		added, err := openDir(filepath.Dir(f))
		if err != nil {
			return nil, err
		}
		all = append(all, added)
	}
	return all, nil
}

// allClusters returns the labs that share these hosts, beginning with the one that created them.
func (l *Layout) allClusters() ([]*Lab, error) {
	first := cmp.Or(l.Parent, l)
	added, err := first.addedClusters()
	return append([]*Lab{newLab(first)}, added...), err
}
