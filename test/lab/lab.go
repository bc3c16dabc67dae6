// Package lab provides an end-to-end test environment for Baton. It creates hosts from network
// namespaces, starts a real database server or service and a real agent on each, runs real clients,
// injects faults by name, and evaluates what the clients observed.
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
	Service     *Service        // HAProxy or nginx, in a service lab
	Requests    *Requests       // runs HTTP clients against a service and evaluates their results

	program protectedProgram

	unlockDemo func() // releases demoLockName; nil unless this process runs a demo in the lab

	hasRunBenchmark bool // keepalived does not repair replication after a run
}

// newLab returns a Lab with all components initialized for the layout.
func newLab(l *Layout) *Lab {
	g := labEnv{l, network.Network{Prefix: "baton-" + l.Name + "-"}}
	servers := &Servers{g}
	lab := &Lab{
		Layout: l, Network: g.net, Servers: servers, DataDirs: &DataDirs{g, servers}, Replication: &Replication{g, servers},
		Sessions: &Sessions{g, servers}, Store: &Store{g}, VIPs: &VIPs{g}, Power: &PowerControl{g}, Prober: &Prober{g},
		Sysbench: &Sysbench{g, servers}, Requests: &Requests{g},
	}
	lab.Service = &Service{g, lab}
	if l.Parent != nil {
		lab.Service.Layout = l.Parent
	}
	lab.program = databaseProgram{servers, lab}
	if l.Service != nil {
		lab.program = lab.Service
	}
	lab.Endpoints = &Endpoints{g, lab.Prober}
	lab.Agents = &Agents{g, lab.program, lab.VIPs, lab.Store, lab.Endpoints}
	lab.Faults = &Faults{g, lab.program, servers, lab.Service, lab.DataDirs, lab.Sessions, lab.Store, lab.Agents, lab.VIPs, lab.Power}
	lab.Load = &Load{g, servers, lab.Agents}
	return lab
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
	return openDir(o.Dir)
}

func openDir(dir string) (*Lab, error) {
	b, err := os.ReadFile(filepath.Join(dir, stateFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s; create one with `baton lab up`", ErrNoLab, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("read the lab's state: %w", err)
	}
	l := new(Layout)
	if err := json.Unmarshal(b, l); err != nil {
		return nil, fmt.Errorf("read the lab's state in %s: %w", dir, err)
	}
	l.Options, err = l.withEndpoints() // another version may have created the running lab
	return newLab(l), err
}
