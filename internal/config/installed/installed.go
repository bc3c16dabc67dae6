// Package installed finds the clusters that have a node on this host, and returns their
// configuration files and systemd units.
//
// The default cluster uses /etc/baton/baton.yaml and baton.service. Every other cluster uses
// /etc/baton/NAME/baton.yaml and baton@NAME.service. A cluster whose configuration file is in
// another place is found only while its agent is running.
package installed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/baton-db/baton/internal/config"
)

const (
	// ClusterEnv is the environment variable that selects a cluster, like the flag --cluster.
	ClusterEnv = "BATON_CLUSTER"
	// dirEnv is the environment variable that tests set to use another directory instead of
	// /etc/baton. A test then finds only the agents that run with the same value.
	dirEnv = "BATON_CONFIG_DIR"
	// FileName is the name of a configuration file.
	FileName = "baton.yaml"
	// DefaultUnit is the systemd unit that runs the agent of the default cluster.
	DefaultUnit = "baton.service"
)

// DefaultConfigFile returns the configuration file of the default cluster.
func DefaultConfigFile() string {
	return filepath.Join(cmp.Or(os.Getenv(dirEnv), "/etc/baton"), FileName)
}

// ConfigFileOf returns the configuration file of a cluster that is not the default cluster.
func ConfigFileOf(name string) string {
	return filepath.Join(filepath.Dir(DefaultConfigFile()), name, FileName)
}

// SystemdUnitOf returns the systemd unit of a cluster that is not the default cluster.
func SystemdUnitOf(name string) string { return "baton@" + name + ".service" }

// Cluster is a cluster that has a node on this host.
type Cluster struct {
	Name string // cluster name; empty if neither the file nor its path gives the name
	File string
	PID  int // the agent's process ID; 0 if no agent is running or the current user cannot see it
}

// Unit returns the systemd unit that runs the cluster's agent. The unit depends on the path of the
// configuration file.
func (c Cluster) Unit() string {
	if c.File == ConfigFileOf(c.Name) {
		return SystemdUnitOf(c.Name)
	}
	return DefaultUnit
}

// Clusters is a list of clusters with different names.
type Clusters []Cluster

// Find returns the cluster with the given name.
func (all Clusters) Find(name string) (Cluster, bool) {
	i := slices.IndexFunc(all, func(c Cluster) bool { return c.Name == name })
	if i < 0 {
		return Cluster{}, false
	}
	return all[i], true
}

// Without returns all clusters except the one with the given name.
func (all Clusters) Without(name string) Clusters {
	return slices.DeleteFunc(slices.Clone(all), func(c Cluster) bool { return c.Name == name })
}

// Configs returns the configurations of the clusters. It omits invalid files and nodes that were
// removed from their cluster, because no agent can start with them.
func (all Clusters) Configs() (configs []*config.Config) {
	for _, c := range all {
		if cfg, _ := config.Load(c.File); cfg != nil && !IsNodeRemoved(cfg) {
			configs = append(configs, cfg)
		}
	}
	return configs
}

// IsNodeRemoved reports whether `baton node remove` has removed the node from its cluster.
func IsNodeRemoved(c *config.Config) bool {
	_, err := os.Stat(c.RemovalMarkerFile())
	return err == nil
}

// List returns the clusters of this host, beginning with the default cluster. If several
// configuration files name the same cluster, List uses the file of the running agent.
// If the running agents cannot be listed, List returns only the clusters that have files.
func List() Clusters {
	all, _ := ListWithAgentScanError()
	return all
}

// ListWithAgentScanError is like List, but also returns an error if the running agents cannot be
// listed, for example in a chroot without /proc. Use it before deleting anything that an agent may
// own.
func ListWithAgentScanError() (Clusters, error) {
	agents, err := findAgents("/proc")
	if err != nil {
		err = fmt.Errorf("list the running agents (is /proc mounted?): %w", err)
	}
	return mergeRunningAgents(listClustersWithConfigFile(), agents), err
}

func listClustersWithConfigFile() (all Clusters) {
	if _, err := os.Stat(DefaultConfigFile()); err == nil {
		all = append(all, Cluster{Name: config.ReadClusterName(DefaultConfigFile()), File: DefaultConfigFile()})
	}
	root := filepath.Dir(DefaultConfigFile())
	entries, _ := os.ReadDir(root) // the error is ignored: if the directory is missing, no cluster is installed
	for _, entry := range entries {
		if _, listed := all.Find(entry.Name()); !listed && IsClusterDir(filepath.Join(root, entry.Name())) {
			all = append(all, Cluster{Name: entry.Name(), File: ConfigFileOf(entry.Name())})
		}
	}
	return all
}

// IsClusterDir reports whether dir contains the configuration of a cluster with the same name as
// dir. It is false for a backup copy in a directory with another name.
func IsClusterDir(dir string) bool {
	file, name := filepath.Join(dir, FileName), filepath.Base(dir)
	if _, err := os.Stat(file); err != nil && !errors.Is(err, fs.ErrPermission) || !config.IsValidClusterName(name) {
		return false
	}
	inFile := config.ReadClusterName(file)
	return inFile == name || inFile == "" && !slices.Contains(ReservedNames, name)
}

// ReservedNames lists the names that no cluster directory may have, because the default cluster
// uses subdirectories with these names.
var ReservedNames = []string{"tls", "hooks"}

// mergeRunningAgents merges the clusters of the running agents into all, the clusters that were
// found by their configuration files.
func mergeRunningAgents(all, agents Clusters) Clusters {
	for _, agent := range agents {
		i := slices.IndexFunc(all, func(c Cluster) bool { return c.File == agent.File })
		if i >= 0 {
			all[i].PID = agent.PID
		} else if i = slices.IndexFunc(all, func(c Cluster) bool { return c.Name == agent.Name }); i < 0 {
			all = append(all, agent)
		} else if all[i].PID == 0 {
			all[i] = agent
		}
	}
	return all
}
