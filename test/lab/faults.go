package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/network"
)

// A Fault is one thing that can be broken.
type Fault struct {
	Name string
	Help string
	// Moves says that another node is to be primary afterwards, if the fault
	// hit the primary.
	Moves bool
	// Stops says that nobody may write while it lasts.
	Stops bool
	// ClientNet says that it takes a lab in which the clients have a network of
	// their own.
	ClientNet bool
	// Sites says that it takes a lab whose nodes are in several.
	Sites bool
	// Disk says that it takes a lab whose servers have disks of their own.
	Disk bool
	// Cgroup is the controller of the control group that it needs, if any.
	Cgroup string

	// inject and heal are those of one lab; nil: the lab that is hit knows them by the name.
	inject, heal act
}

// act is what is done to a host.
type act func(ctx context.Context, host string) error

// Faults break things by name, and remember what has to be healed.
type Faults struct {
	ground
	servers  *Servers
	data     *Data
	sessions *Sessions
	store    *Store
	agents   *Agents
	virtual  *Virtual
	power    *Power
}

// AllFaults are all faults there are, of no lab.
func AllFaults() []Fault {
	all := assemble(new(Layout)).Faults.all()
	for i := range all {
		all[i].inject, all[i].heal = nil, nil
	}
	return all
}

// all are the faults of this lab.
func (fs *Faults) all() []Fault {
	const memory, cpu = "memory", "cpu"
	return []Fault{
		{Name: "crash", Moves: true, Help: "the server is killed; its host lives",
			inject: fs.signals(serverName, unix.SIGKILL), heal: fs.servers.Start},
		{Name: "power", Moves: true, Help: "the host is gone at once, with all it held, and says no goodbye",
			inject: fs.power.off, heal: fs.power.on},
		{Name: "site", Moves: true, Sites: true, Help: "all hosts of the node's site are gone in one moment",
			inject: fs.power.siteOff, heal: fs.power.siteOn},
		{Name: "link", Moves: true, Help: "the switch's port goes down; the host sees its carrier go",
			inject: fs.plug(fs.net.SetPort, false), heal: fs.plug(fs.net.SetPort, true)},
		{Name: "freeze", Moves: true, Help: "the server hangs (SIGSTOP); it still accepts connections",
			inject: fs.signals(serverName, unix.SIGSTOP), heal: fs.thawServer},
		{Name: "agent-kill", Moves: true, Help: "the agent is killed; the server lives",
			inject: fs.killAgent, heal: fs.agents.Start},
		{Name: "agent-freeze", Moves: true, Help: "the agent hangs (SIGSTOP)",
			inject: fs.signals(agentName, unix.SIGSTOP), heal: fs.signals(agentName, unix.SIGCONT)},
		{Name: "clients-link", Moves: true, ClientNet: true,
			Help:   "the port of the clients' own network goes down; all else works",
			inject: fs.plug(fs.net.SetClientPort, false), heal: fs.plug(fs.net.SetClientPort, true)},
		{Name: "clients-cut", Moves: true, ClientNet: true,
			Help:   "the clients' own network loses the host in silence; all else works",
			inject: fs.cut(network.Clients), heal: fs.mend},
		{Name: "partition", Moves: true, Help: "the host is cut off in silence, in both directions",
			inject: fs.cut(isolated), heal: fs.mend},
		{Name: "partition-in", Moves: true, Help: "nothing reaches the host; what it sends arrives",
			inject: fs.cut(network.To), heal: fs.mend},
		{Name: "partition-out", Moves: true, Help: "nothing that the host sends arrives",
			inject: fs.cut(network.From), heal: fs.mend},
		{Name: "partition-nodes", Moves: true, Help: "no other node reaches the host; all clients still do",
			inject: fs.cut(func(h string) network.Cut { return network.Between([]string{h}, fs.othersThan(h)) }),
			heal:   fs.mend},
		{Name: "partition-split", Moves: true, Help: "the host and half of the clients (cl2) on one side, everybody else on the other",
			inject: fs.cut(fs.split), heal: fs.mend},
		{Name: "store-loss", Help: "the store's members do not reach each other; agents, servers and clients do",
			inject: fs.cut(func(string) network.Cut {
				return network.TCPPort(PeerPort).And(network.TCPPort(externalPeerPort))
			}), heal: fs.mend},
		{Name: "agents-apart", Stops: true, Help: "neither the store's members nor the agents reach each other; servers and clients do",
			inject: fs.cut(func(string) network.Cut {
				return network.TCPPort(PeerPort).And(network.TCPPort(externalPeerPort)).And(network.TCPPort(LinkPort))
			}), heal: fs.mend},
		{Name: "store-leader", Help: "the host of the store's leader is gone; it is not the primary",
			inject: fs.cutPowerOfStoreLeader, heal: fs.power.on},
		{Name: "store-garbage", Help: "somebody writes over facts, views and the lease in the store",
			inject: fs.store.writeGarbage, heal: fs.store.takeGarbage},
		{Name: "replica-restart", Moves: true, Help: "the server is killed, and a replica's server is restarted while it promises",
			inject: fs.killAndRestartReplica, heal: fs.servers.Start},
		{Name: "duplicate", Help: "somebody gives the virtual addresses to a replica's host too, by hand; its agent takes them away",
			inject: fs.virtual.give, heal: fs.virtual.take},
		{Name: "switchover", Moves: true, Help: "no fault: a planned switch to another node",
			inject: fs.switchover, heal: fs.undoSwitchover},

		// These leave the server alive and of little use, or only look as if they did.
		{Name: "disk-full", Moves: true, Disk: true, Help: "the disk of the server's data is full",
			inject: func(_ context.Context, h string) error { return fs.disk(h).Fill() },
			heal: func(ctx context.Context, h string) error {
				return errors.Join(fs.disk(h).Free(), fs.servers.Start(ctx, h))
			}},
		{Name: "disk-read-only", Moves: true, Disk: true,
			Help:   "the kernel finds an error on the disk of the server's data and turns it read-only",
			inject: func(_ context.Context, h string) error { return fs.disk(h).Break() }, heal: fs.data.repairDisk},
		{Name: "disk-stall", Moves: true, Disk: true,
			Help:   "writes to the disk of the server's data do not come back (fsfreeze)",
			inject: func(_ context.Context, h string) error { return fs.disk(h).Stall() },
			heal: func(ctx context.Context, h string) error {
				return errors.Join(fs.disk(h).GoOn(), fs.servers.Start(ctx, h))
			}},
		{Name: "out-of-memory", Moves: true, Cgroup: memory,
			Help:   "the kernel kills the server for want of memory (a control group's)",
			inject: fs.starveOfMemory, heal: func(ctx context.Context, h string) error {
				return errors.Join(fs.cgroup(memory, h).remove(ctx), fs.servers.Start(ctx, h))
			}},
		{Name: "backup-lock", Stops: true, Help: "a backup holds FLUSH TABLES WITH READ LOCK",
			inject: fs.sessions.hold(HoldReadLock), heal: fs.sessions.letGo},
		{Name: "metadata-lock", Stops: true, Help: "all writes queue up behind LOCK TABLES, which waits for a forgotten transaction",
			inject: fs.sessions.hold(HoldMetadata), heal: fs.sessions.letGo},
		{Name: "connections", Help: "somebody takes every connection that the server has left",
			inject: fs.sessions.hold(HoldConnections), heal: fs.sessions.letGo},
		{Name: "busy", Help: "the host's processors are busy with something else",
			inject: fs.burn, heal: fs.stopBurning},
		{Name: "throttle", Cgroup: cpu, Help: "the server gets a tenth of a processor (a control group's)",
			inject: fs.throttle, heal: func(ctx context.Context, h string) error { return fs.cgroup(cpu, h).remove(ctx) }},
		{Name: "blip", Help: "the switch's port of the host goes down for a fifth of the lease",
			inject: fs.blip, heal: fs.plug(fs.net.SetPort, true)},
		{Name: "clock-ahead", Help: "the wall clock of the host's agent jumps ahead by an hour",
			inject: func(_ context.Context, h string) error { return fs.agents.JumpClock(h, time.Hour) }, heal: fs.agents.setClock},
		{Name: "clock-behind", Help: "the wall clock of the host's agent jumps back by an hour",
			inject: func(_ context.Context, h string) error { return fs.agents.JumpClock(h, -time.Hour) },
			heal:   fs.agents.setClock},
		{Name: "partition-pair", Help: "the host and one replica lose each other in silence; all others reach both",
			inject: fs.cut(func(h string) network.Cut {
				return network.Between([]string{h}, []string{fs.dataNodeAfter(h)})
			}), heal: fs.mend},
	}
}

// FaultByName returns a fault, or says which there are.
func FaultByName(name string) (Fault, error) { return faultOf(AllFaults(), name) }

func faultOf(all []Fault, name string) (Fault, error) {
	var names []string
	for _, f := range all {
		if f.Name == name {
			return f, nil
		}
		names = append(names, f.Name)
	}
	return Fault{}, fmt.Errorf("no fault is called %q; there are %s", name, strings.Join(names, ", "))
}

// Broken is one fault that has not been healed.
type Broken struct {
	Fault  string `json:"fault"`
	Target string `json:"target"`
}

const brokenFile = "broken.json"

// Broken lists the faults that have not been healed, oldest first.
func (fs *Faults) Broken() (all []Broken, err error) {
	b, err := os.ReadFile(fs.path(brokenFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read what is broken: %w", err)
	}
	return all, nil
}

func (fs *Faults) setBroken(all []Broken) error {
	b, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("note what is broken: %w", err)
	}
	return writeFile(fs.path(brokenFile), b, 0o640)
}

// Target is the host that a fault hits when none is named.
func (fs *Faults) Target(ctx context.Context, f Fault) (string, error) {
	if f.Name == "store-leader" && fs.Store == StoreExternal {
		return fs.StoreHosts()[0], nil
	}
	if f.Name == "store-leader" || f.Name == "duplicate" {
		primary, err := fs.agents.Primary(ctx)
		return fs.dataNodeAfter(primary), err
	}
	return fs.agents.Primary(ctx)
}

// Fits reports whether a fault can hit that target now.
func (fs *Faults) Fits(f Fault, target string) error {
	switch all := append(fs.Nodes(), fs.StoreHosts()...); {
	case !slices.Contains(all, target):
		return fmt.Errorf("%s hits a node, and %q is none; there are %s", f.Name, target, strings.Join(all, ", "))
	case f.ClientNet && !fs.ClientNet:
		return fmt.Errorf("%s needs a network of the clients' own: `baton lab up --client-net`", f.Name)
	case f.Sites && len(fs.Sites) == 0:
		return fmt.Errorf("%s needs a lab with sites: `baton lab up --servers 4 --witness --sites a,a,b,b,c`", f.Name)
	case f.Disk && !fs.Disks:
		return fmt.Errorf("%s needs servers with disks of their own: `baton lab up --disks`", f.Name)
	}

	if f.Cgroup != "" {
		if err := canCgroup(f.Cgroup); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}

	broken, err := fs.Broken()
	if err != nil {
		return err
	}
	if slices.Contains(broken, Broken{f.Name, target}) {
		return fmt.Errorf("%s has hit %s already; `baton lab heal` ends it", f.Name, target)
	}
	return nil
}

// Inject breaks something. What it broke is noted first, so that Heal finds it
// even if Inject came to grief half-way.
func (fs *Faults) Inject(ctx context.Context, f Fault, target string) error {
	unlock, err := fs.lock("lab")
	if err != nil {
		return err
	}
	defer unlock()
	if err := fs.Fits(f, target); err != nil {
		return err
	}
	if f.inject == nil {
		if f, err = faultOf(fs.all(), f.Name); err != nil {
			return err
		}
	}

	broken, err := fs.Broken()
	if err != nil {
		return err
	}
	if err := fs.setBroken(append(broken, Broken{f.Name, target})); err != nil {
		return err
	}
	if err := f.inject(ctx, target); err != nil {
		return fmt.Errorf("inject %s at %s: %w", f.Name, target, err)
	}
	return nil
}

// Heal ends every fault, newest first. It does not wait for the cluster.
func (fs *Faults) Heal(ctx context.Context) ([]Broken, error) {
	unlock, err := fs.lock("lab")
	if err != nil {
		return nil, err
	}
	defer unlock()
	broken, err := fs.Broken()
	if err != nil {
		return nil, err
	}
	var healed []Broken
	for len(broken) > 0 {
		b := broken[len(broken)-1]
		f, err := faultOf(fs.all(), b.Fault)
		if err != nil {
			return healed, err
		}
		if err := f.heal(ctx, b.Target); err != nil {
			return healed, fmt.Errorf("heal %s at %s: %w", b.Fault, b.Target, err)
		}
		healed = append(healed, b)
		broken = broken[:len(broken)-1]
		if err := fs.setBroken(broken); err != nil {
			return healed, err
		}
	}
	return healed, nil
}

// theCut is the name of the one cut that faults make.
const theCut = "fault"

// cut makes a fault of a cut through the switch.
func (fs *Faults) cut(of func(host string) network.Cut) func(context.Context, string) error {
	return func(ctx context.Context, host string) error { return fs.net.Cut(ctx, theCut, of(host)) }
}

func (fs *Faults) mend(ctx context.Context, _ string) error { return fs.net.Mend(ctx, theCut) }

func isolated(host string) network.Cut { return network.From(host).And(network.To(host)) }

// split puts the host and the second client on one side, everybody else on the
// other.
func (fs *Faults) split(host string) network.Cut {
	rest := append(append(fs.othersThan(host), fs.StoreHosts()...), "cl")
	for _, h := range fs.endpointHosts() {
		rest = append(rest, h.Name)
	}
	if fs.Routed {
		rest = append(rest, routerName)
	}
	return network.Between([]string{host, "cl2"}, rest)
}
