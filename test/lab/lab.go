// Package lab answers whether the real thing holds: it builds hosts from
// network namespaces, starts a real database server and a real agent on each,
// drives real clients, breaks things by name, and judges what the clients saw.
//
// It never touches the machine's own network, nor a process that it did not
// start. The one rule: whatever a lab has made is found again by another
// invocation and taken away by Down, also after a failure or a kill in the
// middle of Up.
package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/baton-db/baton/test/lab/network"
)

// A Lab is one set of hosts, up or on its way. Each part of it has one job; Lab itself
// builds and removes them, and does what takes several.
type Lab struct {
	*Layout
	Network     network.Network // cables, cuts, and who has which address
	Servers     *Servers        // start, stop, SQL
	Data        *Data           // what the servers keep, and their disks
	Replication *Replication    // who follows whom, by the servers' own word
	Sessions    *Sessions       // locks and connections that somebody holds at a server
	Store       *Store          // of the agents, or of applications
	Endpoints   *Endpoints      // ways in beside the virtual addresses: proxies, names, routes
	Agents      *Agents         // or what the lab has in their place
	Virtual     *Virtual        // the virtual addresses
	Power       *Power          // hosts that come and go
	Faults      *Faults         // what can be broken, and is
	Visitor     *Visitor        // who answers, as a client sees it
	Load        *Load           // clients that write, and the judgement of what they saw
	Sysbench    *Sysbench       // an OLTP workload through the VIP
}

// assemble gives a lab its parts.
func assemble(l *Layout) *Lab {
	g := ground{l, network.Network{Prefix: "baton-" + l.Name + "-"}}
	servers, virtual, visitor, store := &Servers{g}, &Virtual{g}, &Visitor{g}, &Store{g}
	data, sessions := &Data{g, servers}, &Sessions{g, servers}
	endpoints := &Endpoints{g, visitor}
	agents := &Agents{g, servers, virtual, store, endpoints}
	power := &Power{g, servers, agents, store, endpoints}
	return &Lab{
		Layout: l, Network: g.net, Servers: servers, Data: data, Replication: &Replication{g, servers},
		Sessions: sessions, Store: store, Endpoints: endpoints, Agents: agents, Virtual: virtual, Power: power,
		Faults:  &Faults{g, servers, data, sessions, store, agents, virtual, power},
		Visitor: visitor, Load: &Load{g, servers, agents}, Sysbench: &Sysbench{g, servers},
	}
}

// ErrNoLab says that there is no lab at that place.
var ErrNoLab = errors.New("no lab is up")

// Open finds a lab that another invocation has built. Of the options, only the
// name and the directory matter.
func Open(o Options) (*Lab, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(o.Dir, stateFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s; `baton lab up` makes one", ErrNoLab, o.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("read the lab's state: %w", err)
	}
	l := new(Layout)
	if err := json.Unmarshal(b, l); err != nil {
		return nil, fmt.Errorf("read the lab's state in %s: %w", o.Dir, err)
	}
	l.Options, err = l.withEndpoints() // a lab that is up may be of another version
	return assemble(l), err
}
