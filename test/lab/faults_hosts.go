package lab

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/test/lab/process"
)

// signals sends a signal to a host's server or agent, which has to run.
func (fs *Faults) signals(name func(host string) string, sig unix.Signal) act {
	return func(_ context.Context, host string) error { return fs.signal(name(host), sig) }
}

// thawServer lets a frozen server go on, or starts one if it was killed
// meanwhile, as a hung server may be.
func (fs *Faults) thawServer(ctx context.Context, host string) error {
	p, _ := process.Recorded(fs.Dir, serverName(host))
	if err := p.Signal(unix.SIGCONT); err != nil {
		return err
	}
	return fs.servers.Start(ctx, host)
}

// killAgent returns when it is dead: one that dies still would be taken for alive
// by whoever starts it again.
func (fs *Faults) killAgent(ctx context.Context, host string) error {
	return fs.kill(ctx, agentName(host))
}

// killAndRestartReplica kills the primary's server and, as soon as it is dead,
// restarts a replica's: whatever that one had received and promised, it must
// not be believed any more.
func (fs *Faults) killAndRestartReplica(ctx context.Context, primary string) error {
	replica := fs.dataNodeAfter(primary)
	return InTurn(
		func() error { return fs.signal(serverName(primary), unix.SIGKILL) },
		func() error { return fs.kill(ctx, serverName(replica)) },
		func() error { return fs.servers.Start(ctx, replica) },
	)
}

// plug switches a port of a host on or off.
func (fs *Faults) plug(set func(ctx context.Context, host string, up bool) error, up bool) act {
	return func(ctx context.Context, host string) error { return set(ctx, host, up) }
}

// blip takes the host's link away and gives it back before it returns.
func (fs *Faults) blip(ctx context.Context, node string) error {
	_, err := fs.Blip(ctx, node, fs.Lease()/5, false)
	return err
}

// Blip takes a host's link away for so long, or loses its packets in silence. It says how long that
// was: what switches it needs a while itself, and on a busy machine not the same both times.
func (fs *Faults) Blip(ctx context.Context, node string, length time.Duration, silent bool) (time.Duration, error) {
	away, back := fs.plug(fs.net.SetPort, false), fs.plug(fs.net.SetPort, true)
	if silent {
		away, back = fs.cut(isolated), fs.mend
	}

	begun := time.Now()
	if err := away(ctx, node); err != nil {
		return 0, err
	}
	gone := time.Now()
	_ = letPass(ctx, length-time.Since(begun)) // it is given back in any case
	waited := time.Since(begun)
	err := back(context.WithoutCancel(ctx), node)
	return max(waited, time.Since(gone)), err
}

// burners are the processes that keep one host's processors busy.
func burners(node string) []string {
	names := make([]string, 4*runtime.NumCPU())
	for i := range names {
		names[i] = fmt.Sprintf("%s-burner-%d", node, i)
	}
	return names
}

func (fs *Faults) burn(_ context.Context, node string) error {
	return Each(burners(node), func(name string) error {
		_, err := fs.start(node, name, "burner.log", []string{"sh", "-c", "while :; do :; done"})
		return err
	})
}

func (fs *Faults) stopBurning(ctx context.Context, node string) error {
	return Each(burners(node), func(name string) error { return fs.kill(ctx, name) })
}

// cutPowerOfStoreLeader makes a host lead the store and cuts its power. Left to
// themselves the agents would choose the host.
func (fs *Faults) cutPowerOfStoreLeader(ctx context.Context, node string) error {
	leader := ""
	if fs.Store == StoreEmbedded {
		var err error
		if leader, err = fs.agents.storeLeader(ctx); err != nil {
			return err
		}
	}
	if err := fs.store.use(ctx, leader, func(ctx context.Context, e *store.Etcd) error {
		return e.MoveLeader(ctx, node)
	}); err != nil {
		return fmt.Errorf("have %s lead the store: %w", node, err)
	}
	return fs.power.off(ctx, node)
}

// switchover asks for one. That of the yardstick is to stop keepalived in good order where it
// holds the address.
func (fs *Faults) switchover(ctx context.Context, _ string) error {
	if fs.Manager != ByKeepalived {
		return fs.agents.Switchover(ctx, "")
	}
	primary, err := fs.agents.Primary(ctx)
	if err != nil {
		return err
	}
	return fs.agents.Stop(ctx, primary)
}

// undoSwitchover has nothing to do but where the switch consisted of stopping
// something.
func (fs *Faults) undoSwitchover(ctx context.Context, _ string) error {
	if fs.Manager != ByKeepalived {
		return nil
	}
	return Each(fs.DataNodes(), func(n string) error { return fs.agents.Start(ctx, n) })
}
