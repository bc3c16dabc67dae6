// Package lab provides an end-to-end test environment for Baton. It creates hosts from network
// namespaces, starts a real database server and a real agent on each, runs real clients, injects
// faults by name, and evaluates what the clients observed.
//
// A lab never changes the machine's own network, or a process that the lab did not start. Another
// invocation can find everything that a lab has created, and Down removes it, even if Up failed or
// was killed partway.
package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/baton-db/baton/test/lab/network"
)

// A Lab is a set of test hosts that is running or being created. Each component has one task. Lab
// itself creates and removes the components, and implements the operations that involve several of
// them.
type Lab struct {
	*Layout
	Network     network.Network // links, partitions and host addresses
	Servers     *Servers        // starts and stops servers, and runs SQL on them
	DataDirs    *DataDirs       // data directories and disks of the servers
	Replication *Replication    // replication topology as the servers report it
	Sessions    *Sessions       // holds locks and connections on a server
	Store       *Store          // the etcd store that agents and applications use
	Endpoints   *Endpoints      // proxies, DNS names and routes that point to the primary
	Agents      *Agents         // Baton agents, or keepalived in their place
	VIPs        *VIPs           // virtual IP addresses that clients connect to
	Power       *PowerControl   // powers hosts off and on
	Faults      *Faults         // injects and heals faults
	Prober      *Prober         // checks which node a client reaches
	Load        *Load           // runs writing clients and evaluates their results
	Sysbench    *Sysbench       // an OLTP workload through the VIP
}

// newLab returns a Lab with all components initialized for the layout.
func newLab(l *Layout) *Lab {
	g := labEnv{l, network.Network{Prefix: "baton-" + l.Name + "-"}}
	servers, virtual, visitor, store := &Servers{g}, &VIPs{g}, &Prober{g}, &Store{g}
	data, sessions := &DataDirs{g, servers}, &Sessions{g, servers}
	endpoints := &Endpoints{g, visitor}
	agents := &Agents{g, servers, virtual, store, endpoints}
	power := &PowerControl{g, servers, agents, store, endpoints}
	return &Lab{
		Layout: l, Network: g.net, Servers: servers, DataDirs: data, Replication: &Replication{g, servers},
		Sessions: sessions, Store: store, Endpoints: endpoints, Agents: agents, VIPs: virtual, Power: power,
		Faults: &Faults{g, servers, data, sessions, store, agents, virtual, power},
		Prober: visitor, Load: &Load{g, servers, agents}, Sysbench: &Sysbench{g, servers},
	}
}

// ErrNoLab is returned if the directory contains no lab.
var ErrNoLab = errors.New("no lab is running")

// Open returns a lab that another invocation has created. It uses only the name and the directory
// from the options.
func Open(o Options) (*Lab, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(o.Dir, stateFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s; create one with `baton lab up`", ErrNoLab, o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("read the lab's state: %w", err)
	}
	l := new(Layout)
	if err := json.Unmarshal(b, l); err != nil {
		return nil, fmt.Errorf("read the lab's state in %s: %w", o.Dir, err)
	}
	l.Options, err = l.withEndpoints() // another version may have created the running lab
	return newLab(l), err
}
