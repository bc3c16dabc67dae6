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

// deed is what a mender does, and undoes.
type deed string

const (
	kill      deed = "kill-server"
	hang      deed = "hang-server"
	hangAgent deed = "hang-agent"
	cut       deed = "cut-network"
)

// order is what a mender is told.
type order struct {
	Deed    deed          `json:"deed"`
	Process proc.ID       `json:"process"` // whom it is done to
	Lasts   time.Duration `json:"lasts"`
	Cluster string        `json:"cluster"`
	// Socket is that of the server, Start the command that starts it, and Patience how long
	// others have for that: Baton and systemd do it themselves.
	Socket   string        `json:"socket,omitempty"`
	Start    []string      `json:"start,omitempty"`
	Patience time.Duration `json:"patience,omitempty"`
}

// othersStart is how long a server may take to come up before the drill starts it, too. It
// may have much to recover.
const othersStart = time.Minute

// order finds out who is to be hit.
func (d *drill) order(ctx context.Context) (order, error) {
	own := d.Config.ServerOf(d.Config.Node)
	o := order{Deed: d.fault.kind, Lasts: d.Lasts, Cluster: d.Cluster}
	socket := own.Socket
	switch o.Deed {
	case kill, hang:
		o.Socket, o.Start, o.Patience = own.Socket, own.Start, othersStart
		if o.Deed == kill {
			o.Lasts = 0 // it is over at once, and may be mended
		}
	case hangAgent:
		socket = d.Config.Socket()
	case cut:
		return o, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var err error
	o.Process, err = proc.BySocket(ctx, socket)
	return o, err
}

// do breaks it.
func (o order) do() error {
	switch o.Deed {
	case kill:
		return proc.Signal(o.Process, syscall.SIGKILL)
	case hang, hangAgent:
		return proc.Signal(o.Process, syscall.SIGSTOP)
	case cut:
		return cutNetwork(o.Cluster, o.Lasts)
	}
	return fmt.Errorf("nobody knows how to do %q", o.Deed)
}

// undo mends it. It may be called again, by somebody who does not know how far it has come.
func (o order) undo(ctx context.Context) error {
	switch o.Deed {
	case kill:
		return o.startServer(ctx)
	case hang, hangAgent:
		err := proc.Signal(o.Process, syscall.SIGCONT)
		if err != nil && !errors.Is(err, proc.ErrGone) {
			return err
		}
		if o.Deed == hang { // Baton kills a server that hangs, and starts it again
			return o.startServer(ctx)
		}
		return nil
	case cut:
		return mendNetwork(o.Cluster)
	}
	return nil
}

// startServer returns once the server listens, and has it started if nobody does.
func (o order) startServer(ctx context.Context) error {
	var failed error
	for next := time.Now().Add(o.Patience); ctx.Err() == nil; {
		look, cancel := context.WithTimeout(ctx, time.Second)
		now, err := proc.BySocket(look, o.Socket)
		cancel()
		if killed := o.Deed == kill && now == o.Process; err == nil && !killed { // it may be there for a moment yet
			return nil
		}
		if time.Now().After(next) {
			if out, err := exec.CommandContext(ctx, o.Start[0], o.Start[1:]...).CombinedOutput(); err != nil {
				failed = fmt.Errorf("%v: %w: %s", o.Start, err, out)
			}
			next = time.Now().Add(max(o.Patience, time.Second))
		}
		_ = wait(ctx, lookAgain)
	}
	return errors.Join(errors.New("the server does not come up"), failed)
}

// MenderName is what the process is called that breaks something and mends it again: the
// program itself, started by this name.
const MenderName = "baton-drill-mender"

// IsMender reports whether this process was started as one.
func IsMender() bool { return filepath.Base(os.Args[0]) == MenderName }

// mendLimit is how long a mender tries.
const mendLimit = 10 * time.Minute

// told is what a mender says, line by line.
type told struct {
	Broken bool   `json:"broken,omitempty"`
	Mended bool   `json:"mended,omitempty"`
	Error  string `json:"error,omitempty"`
}

// Mend is the main function of a mender. It reads its order, carries it out, and undoes it
// when the time is over, when its input ends, as it does when the command is no more, or
// when somebody asks it to end.
func Mend(in io.Reader, out io.Writer) int {
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGTERM)
	say := func(t told) { _ = json.NewEncoder(out).Encode(t) } // perhaps nobody hears it any more
	fail := func(err error) int { say(told{Error: err.Error()}); return 1 }

	var o order
	lines := bufio.NewReader(in)
	line, err := lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &o)
	}
	if err != nil {
		return fail(fmt.Errorf("read the order: %w", err))
	}
	if err := o.do(); err != nil {
		return fail(errors.Join(err, o.undo(context.Background())))
	}
	say(told{Broken: true})

	alone := make(chan struct{})
	go func() { defer close(alone); _, _ = io.Copy(io.Discard, lines) }()
	over := time.NewTimer(o.Lasts)
	select {
	case <-over.C:
	case <-alone:
	case <-ended:
	}
	ctx, cancel := context.WithTimeout(context.Background(), mendLimit)
	defer cancel()
	if err := o.undo(ctx); err != nil {
		return fail(err)
	}
	say(told{Mended: true})
	return 0
}

// haveDone starts a mender, and returns when it has mended what it broke. If ctx ends it
// mends at once, and that is waited for.
func (o order) haveDone(ctx context.Context) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	mender := exec.Command("/proc/self/exe")
	mender.Args = []string{MenderName}
	mender.Dir = "/"
	mender.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C and the end of the terminal do not get there
	in, err := mender.StdinPipe()
	if err != nil {
		return err
	}
	out, err := mender.StdoutPipe()
	if err != nil {
		return err
	}
	if err := mender.Start(); err != nil {
		return fmt.Errorf("start the process that mends: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = in.Close() })
	defer stop()
	_, err = in.Write(append(text, '\n'))

	var last told
	for said := json.NewDecoder(out); said.Decode(&last) == nil; {
	}
	_ = in.Close()
	ended := mender.Wait()
	if last.Mended {
		return ctx.Err()
	}

	// Somebody has ended it, or it could not: what it left is done here.
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), mendLimit)
	defer cancel()
	if last.Error != "" {
		err = errors.Join(err, errors.New(last.Error))
	}
	return errors.Join(fmt.Errorf("the process that mends has ended early: %w", errors.Join(err, ended)), o.undo(limited))
}
