package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
	"github.com/baton-db/baton/internal/platform/realtime"
	commands "github.com/baton-db/baton/internal/platform/runcmd"
)

// lookForServer is how often the server's process is looked for while there is
// none.
const lookForServer = 100 * time.Millisecond

// lookEvery is how often a process is looked at that runs. Its end is told by
// the kernel; only that a large one is on its way there, or was stopped, is
// noticed by looking. That costs processor time for ever and gains at most one
// interval, so it follows the lease: 5 ms of 750 ms, 13 ms of 2 s, 66 ms of 10 s.
// No failover waits for that of a replica.
func lookEvery(s cluster.Settings, primary bool) time.Duration {
	if !primary {
		return s.PollInterval()
	}
	return max(s.GracePeriod()/150, 5*time.Millisecond)
}

// serverProcess finds the server's process by its socket, again after every
// restart, and notices at once when it dies.
type serverProcess struct {
	socket        string
	configuredDir string          // server.data_dir; may be empty
	ports         []uint16        // at which it takes its clients' connections
	start         func() []string // the command; empty: none
	stop          func() []string
	mayKill       func() bool
	every         func() time.Duration // between two looks at the process
	log           *slog.Logger
	noticed       func(proc.Kind) // something happened to the process
	appeared      func()          // a new process listens

	mu      sync.Mutex
	looked  bool    // somebody has looked for it once
	id      proc.ID // zero: none is known
	cwd     string  // of the process that was found last: servers work in the directory of their data
	alive   bool
	exiting bool // it ends, and is there still
	ordered bool // its end began as a shutdown
	stopped bool
	// unclear says that there is a server, and that it is not known which process it is:
	// it takes no connections, or runs in another pid namespace.
	unclear bool
}

func (p *serverProcess) run(ctx context.Context) {
	clock.Every(ctx, lookForServer, func() {
		if id, ok := p.find(ctx); ok {
			p.appeared()
			p.watch(ctx, id)
		}
	})
}

// find asks who listens on the socket.
func (p *serverProcess) find(ctx context.Context) (proc.ID, bool) {
	call, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	id, err := proc.BySocket(call, p.socket)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.looked = true
	p.unclear = err != nil && !slices.ContainsFunc(
		[]error{syscall.ENOENT, syscall.ECONNREFUSED, proc.ErrGone, context.Canceled},
		func(none error) bool { return errors.Is(err, none) })
	if err != nil {
		return proc.ID{}, false
	}
	p.id, p.alive, p.exiting, p.ordered, p.stopped = id, true, false, false, false
	if dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", id.PID)); err == nil {
		p.cwd = dir
	}
	return id, true
}

// watch follows one process until it is gone.
func (p *serverProcess) watch(ctx context.Context, id proc.ID) {
	events, err := proc.Watch(ctx, id, p.every)
	if err != nil && !errors.Is(err, proc.ErrGone) {
		p.log.Warn("watch the server's process; it counts as running, and the watch is retried", "pid", id.PID, "err", err)
	}
	for err != nil && !errors.Is(err, proc.ErrGone) {
		if !clock.Waited(ctx, lookForServer) {
			return
		}
		events, err = proc.Watch(ctx, id, p.every)
	}
	if err != nil {
		p.set(proc.Gone)
		p.noticed(proc.Gone)
		return
	}

	p.log.Info("the server's process is watched", "pid", id.PID)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	shutDown := make(chan struct{})
	go p.awaitShutdown(ctx, shutDown)
	for {
		kind := proc.Gone
		select {
		case e, open := <-events:
			if !open {
				return
			}
			kind = e.Kind
		case <-shutDown:
			shutDown, kind = nil, shuttingDown
		}

		p.log.Info("the server's process", "pid", id.PID, "is", kind)
		p.set(kind)
		p.noticed(kind)
		if kind == proc.Gone {
			return
		}
	}
}

// shuttingDown is a server that was told to end: it takes no connections any more, ends
// those that it has, and never comes back. Its process may be there for minutes, until
// all pages are written.
const shuttingDown proc.Kind = "shutting down"

// awaitShutdown closes begun once the server has begun to shut down. It removes its unix
// socket then, which somebody who cleans up may do as well; so its ports are looked at.
func (p *serverProcess) awaitShutdown(ctx context.Context, begun chan<- struct{}) {
	if err := proc.AwaitRemoval(ctx, p.socket); err != nil {
		if ctx.Err() == nil {
			p.log.Warn("a shutdown of the server will be noticed only once its process ends", "err", err)
		}
		return
	}

	tick := time.NewTicker(lookClosed)
	defer tick.Stop()
	late := time.NewTimer(closesWithin)
	defer late.Stop()
	for {
		listens, err := fence.Listens(ctx, p.ports)
		if err == nil && !listens {
			close(begun)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-late.C:
			p.log.Warn("the server's unix socket is gone, and the server runs: somebody has removed the file. Nobody can log in over it until the server is restarted", "socket", p.socket, "err", err)
			return
		case <-tick.C:
		}
	}
}

// A server closes its ports and removes its socket at the same time.
const (
	lookClosed   = 5 * time.Millisecond
	closesWithin = time.Second
)

func (p *serverProcess) set(k proc.Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch k {
	case shuttingDown:
		p.alive, p.exiting, p.ordered, p.stopped = false, true, true, false
	case proc.Exiting, proc.Gone:
		p.alive, p.exiting, p.stopped = false, k == proc.Exiting, false
	case proc.Stopped:
		p.stopped = true
	case proc.Running:
		p.stopped = false
	}
}

// Alive implements Process. A process that is exiting executes no statement any more and
// does not count; neither does one that is shut down, whose clients are being
// disconnected, and whose commits nobody acknowledges any more once this host is fenced.
func (p *serverProcess) Alive() bool {
	p.mu.Lock()
	looked := p.looked
	p.mu.Unlock()
	if !looked {
		p.find(context.Background()) // bounded; an agent that has just started knows nothing yet
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.alive || p.unclear
}

// Gone reports that no process of the server is left that could still write.
func (p *serverProcess) Gone() bool {
	if p.Alive() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.exiting
}

// Ending implements Process.
func (p *serverProcess) Ending() (ending, ordered bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exiting, p.ordered
}

// Stopped implements Process.
func (p *serverProcess) Stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.alive && p.stopped
}

// dataDir is where the server that was found last keeps its data; empty if none was.
func (p *serverProcess) dataDir() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cwd
}

// pid is the number of the process; 0 if none is known.
func (p *serverProcess) pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.id.PID
}

// MayKill implements Process.
func (p *serverProcess) MayKill() bool { return p.mayKill() }

// Kill implements Process. It returns once the signal is on its way: nothing the process
// had yet to do is done after that, so it counts as exiting from then on. The kernel shows
// that only once the process has had a processor, and an agent that fenced it again and
// again until then would keep it from one.
func (p *serverProcess) Kill() error {
	p.mu.Lock()
	id, known, unclear := p.id, p.alive, p.unclear
	p.mu.Unlock()
	if unclear && !known {
		return fmt.Errorf("kill the server: it is not known which process listens on %s", p.socket)
	}

	p.log.Warn("the server is killed", "pid", id.PID)
	if err := proc.Signal(id, unix.SIGKILL); err != nil && !errors.Is(err, proc.ErrGone) {
		return err
	}

	p.mu.Lock()
	news := p.alive && p.id == id // otherwise the watch was faster
	if news {
		p.alive, p.exiting, p.stopped, p.unclear = false, true, false, false
	}
	p.mu.Unlock()
	if news {
		p.noticed(proc.Exiting)
	}
	return nil
}

// How long a start and a stop may take without progress. Crash recovery and the flushing at a
// shutdown grow with the data.
const (
	startServer = 2 * time.Minute
	stopServer  = 10 * time.Minute
)

// Stop has the server end in good order, and returns once it has.
func (p *serverProcess) Stop(ctx context.Context) error {
	ctx, cancel := clock.WithIdleTimeout(ctx, stopServer, p.offlineIO)
	defer cancel()
	if err := p.command(ctx, "stop", p.stop()); err != nil {
		return err
	}
	for {
		if _, listens := p.find(ctx); !listens && p.Gone() {
			return nil
		}
		if !clock.Waited(ctx, lookForServer) {
			return errors.New("the server runs still, although the command that stops it (server.stop) has ended")
		}
	}
}

// Start implements Process.
func (p *serverProcess) Start(ctx context.Context) error {
	ctx, cancel := clock.WithIdleTimeout(ctx, startServer, p.offlineIO)
	defer cancel()
	if err := p.command(ctx, "start", p.start()); err != nil {
		return err
	}
	p.awaitRecovery(ctx)
	return nil
}

// command starts or stops the server.
func (p *serverProcess) command(ctx context.Context, what string, command []string) error {
	if len(command) == 0 {
		return fmt.Errorf("the configuration does not say how to %s the server (server.%s)", what, what)
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.WaitDelay = time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := realtime.Start(cmd) // at normal priority: the server must not inherit ours
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		err = cmp.Or(context.Cause(ctx), err)
		return fmt.Errorf("%s the server with %q: %w: %s", what, commands.Redact(ctx, strings.Join(command, " ")), err,
			commands.Redact(ctx, strings.TrimSpace(out.String())))
	}
	return nil
}
