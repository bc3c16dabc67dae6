package drill

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/platform/proc"
)

// faultAction is a fault that the injector process applies and reverts.
type faultAction string

const (
	actionKillServer   faultAction = "kill-server"
	actionHangServer   faultAction = "hang-server"
	actionHangAgent    faultAction = "hang-agent"
	actionBlockNetwork faultAction = "cut-network"
)

// faultSpec is the input of the injector process.
type faultSpec struct {
	Action   faultAction   `json:"deed"`
	Process  proc.ID       `json:"process"` // the process to kill or stop
	Duration time.Duration `json:"lasts"`
	Cluster  string        `json:"cluster"`
	// Socket is the server's socket, and Start is the command that starts the server. The injector
	// runs Start only if neither Baton nor systemd has started the server within StartGrace.
	Socket     string        `json:"socket,omitempty"`
	Start      []string      `json:"start,omitempty"`
	StartGrace time.Duration `json:"patience,omitempty"`
}

// serverStartGrace is how long a server may take to start before the drill also runs the start
// command. Crash recovery can take a long time.
const serverStartGrace = time.Minute

// newFaultSpec identifies the target process and returns the input for the injector.
func (d *drill) newFaultSpec(ctx context.Context) (faultSpec, error) {
	own := d.Config.ServerConfigOf(d.Config.Node)
	o := faultSpec{Action: d.fault.action, Duration: d.FaultDuration, Cluster: d.Cluster}
	socket := own.Socket
	switch o.Action {
	case actionKillServer, actionHangServer:
		o.Socket, o.Start, o.StartGrace = own.Socket, own.Start, serverStartGrace
		if o.Action == actionKillServer {
			o.Duration = 0 // a kill is instant, so recovery can start immediately
		}
	case actionHangAgent:
		socket = d.Config.SocketPath()
	case actionBlockNetwork:
		return o, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var err error
	o.Process, err = proc.FindBySocket(ctx, socket)
	return o, err
}

// injectFault injects the fault.
func (o faultSpec) injectFault() error {
	switch o.Action {
	case actionKillServer:
		return proc.Signal(o.Process, syscall.SIGKILL)
	case actionHangServer, actionHangAgent:
		return proc.Signal(o.Process, syscall.SIGSTOP)
	case actionBlockNetwork:
		return blockNetwork(o.Cluster, o.Duration)
	}
	return fmt.Errorf("unknown fault action %q", o.Action)
}

// revert reverts the fault. It is idempotent, so a caller need not know how far an earlier attempt
// got.
func (o faultSpec) revert(ctx context.Context) error {
	switch o.Action {
	case actionKillServer:
		return o.ensureServerRunning(ctx)
	case actionHangServer, actionHangAgent:
		err := proc.Signal(o.Process, syscall.SIGCONT)
		if err != nil && !errors.Is(err, proc.ErrGone) {
			return err
		}
		if o.Action == actionHangServer { // Baton may have killed the hung server, so wait until it runs again
			return o.ensureServerRunning(ctx)
		}
		return nil
	case actionBlockNetwork:
		return restoreNetwork(o.Cluster)
	}
	return nil
}

// ensureServerRunning waits until the database server listens. It runs the start command if neither
// Baton nor systemd starts the server in time.
func (o faultSpec) ensureServerRunning(ctx context.Context) error {
	var failed error
	for next := time.Now().Add(o.StartGrace); ctx.Err() == nil; {
		findCtx, cancel := context.WithTimeout(ctx, time.Second)
		now, err := proc.FindBySocket(findCtx, o.Socket)
		cancel()
		if killed := o.Action == actionKillServer && now == o.Process; err == nil && !killed { // the killed process may still exist briefly
			return nil
		}
		if time.Now().After(next) {
			if out, err := exec.CommandContext(ctx, o.Start[0], o.Start[1:]...).CombinedOutput(); err != nil {
				failed = fmt.Errorf("%v: %w: %s", o.Start, err, out)
			}
			next = time.Now().Add(max(o.StartGrace, time.Second))
		}
		_ = sleep(ctx, pollInterval)
	}
	return errors.Join(errors.New("the server did not start"), failed)
}

// InjectorProcessName is the process name of the injector, which applies and reverts a fault. The
// injector is this program, started under that name.
const InjectorProcessName = "baton-drill-mender"

// IsInjectorProcess reports whether this process was started as the injector.
func IsInjectorProcess() bool { return filepath.Base(os.Args[0]) == InjectorProcessName }

// revertTimeout is how long the injector tries to revert a fault.
const revertTimeout = 10 * time.Minute

// faultInjectorStatus is one line of the injector's output.
type faultInjectorStatus struct {
	Injected bool   `json:"broken,omitempty"`
	Reverted bool   `json:"mended,omitempty"`
	Error    string `json:"error,omitempty"`
}

// RunInjector is the main function of the injector process. It reads a faultSpec and injects the fault.
// It reverts the fault when the duration has passed, when its input is closed (as happens when the
// drill command exits), or on SIGTERM.
func RunInjector(in io.Reader, out io.Writer) int {
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGTERM)
	report := func(t faultInjectorStatus) { _ = json.NewEncoder(out).Encode(t) } // the parent process may have exited
	fail := func(err error) int { report(faultInjectorStatus{Error: err.Error()}); return 1 }

	var o faultSpec
	lines := bufio.NewReader(in)
	line, err := lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &o)
	}
	if err != nil {
		return fail(fmt.Errorf("read the fault specification: %w", err))
	}
	if err := o.injectFault(); err != nil {
		return fail(errors.Join(err, o.revert(context.Background())))
	}
	report(faultInjectorStatus{Injected: true})

	stdinClosed := make(chan struct{})
	go func() { defer close(stdinClosed); _, _ = io.Copy(io.Discard, lines) }()
	over := time.NewTimer(o.Duration)
	select {
	case <-over.C:
	case <-stdinClosed:
	case <-ended:
	}
	ctx, cancel := context.WithTimeout(context.Background(), revertTimeout)
	defer cancel()
	if err := o.revert(ctx); err != nil {
		return fail(err)
	}
	report(faultInjectorStatus{Reverted: true})
	return 0
}

// runInInjectorProcess starts an injector process and returns when it has reverted the fault. If ctx is
// done, the injector reverts the fault immediately, and runInInjectorProcess waits for that.
func (o faultSpec) runInInjectorProcess(ctx context.Context) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	injector := exec.Command("/proc/self/exe")
	injector.Args = []string{InjectorProcessName}
	injector.Dir = "/"
	injector.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // A new session protects the injector from Ctrl-C and terminal hangups.
	in, err := injector.StdinPipe()
	if err != nil {
		return err
	}
	out, err := injector.StdoutPipe()
	if err != nil {
		return err
	}
	if err := injector.Start(); err != nil {
		return fmt.Errorf("start the fault injector process: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = in.Close() })
	defer stop()
	_, err = in.Write(append(text, '\n'))

	var last faultInjectorStatus
	for decoder := json.NewDecoder(out); decoder.Decode(&last) == nil; {
	}
	_ = in.Close()
	ended := injector.Wait()
	if last.Reverted {
		return ctx.Err()
	}

	// The injector was killed or failed, so revert the fault in this process.
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), revertTimeout)
	defer cancel()
	if last.Error != "" {
		err = errors.Join(err, errors.New(last.Error))
	}
	return errors.Join(fmt.Errorf("the fault injector process exited early: %w", errors.Join(err, ended)), o.revert(limited))
}
