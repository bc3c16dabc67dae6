package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/config/installed"
)

// chooseConfigLocation verifies that the configuration files belong to the expected cluster. It
// chooses their installation path, unless the operator has specified one.
func (p *plan) chooseConfigLocation(name string) config.Findings {
	if p.Cluster != "" && p.Cluster != name {
		return config.Findings{errorFinding("--cluster "+p.Cluster, "the files belong to cluster "+name, "correct the flag, or omit it")}
	}
	if p.Config != "" {
		return nil
	}
	if own, ok := p.clusters.Find(name); ok {
		p.Config = own.File
		return nil
	}
	if _, err := os.Stat(filepath.Join(p.From, generate.InstanceFileName)); err != nil && p.canBecomeDefaultCluster() {
		p.Config = p.defaultConfig
		return nil
	}
	p.Config = filepath.Join(filepath.Dir(p.defaultConfig), name, installed.FileName)
	if slices.Contains(installed.ReservedNames, name) {
		return config.Findings{errorFinding("cluster", fmt.Sprintf("%s is reserved for the files of the default cluster", filepath.Dir(p.Config)),
			"give the cluster another name")}
	}
	return nil
}

// canBecomeDefaultCluster reports whether a new cluster can become this host's default cluster. It
// can if there is no default configuration yet. On a joining host, it also can if the default
// configuration belongs to a node that was removed from its cluster.
func (p *plan) canBecomeDefaultCluster() bool {
	if _, err := os.Stat(p.defaultConfig); err != nil {
		return true
	}
	old, _ := config.Load(p.defaultConfig)
	return p.joiningHost != nil && old != nil && installed.IsNodeRemoved(old)
}

// moveConfigAside moves a cluster's configuration directory. Subdirectories that belong to other
// clusters stay in place.
func moveConfigAside(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(slices.Clone(entries), func(e os.DirEntry) bool { return installed.IsClusterDir(filepath.Join(from, e.Name())) })
	if len(own) == len(entries) {
		return os.Rename(from, to)
	}
	if err := os.Mkdir(to, 0o755); err != nil {
		return err
	}
	for _, e := range own {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
