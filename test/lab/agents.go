package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/process"
)

// The accounts that Baton uses.
const (
	agentUser       = "baton"
	replicationUser = "baton_repl"
	probeUser       = "baton_probe"
)

func agentName(node string) string { return node + "-agent" }

// Agents are Baton's, or what the lab has in their place.
type Agents struct {
	ground
	servers   *Servers
	virtual   *Virtual
	store     *Store
	endpoints *Endpoints
}

// build writes what all agents need, and starts the external store, if there is one, and them.
func (a *Agents) build(ctx context.Context) error {
	return InTurn(
		a.writeSecrets,
		a.writeCertificates,
		func() error { return Each(a.StoreHosts(), a.store.startMember) },
		a.endpoints.writeFiles,
		func() error {
			return Each(a.Nodes(), func(n string) error {
				if err := a.writeConfig(n); err != nil {
					return err
				}
				return a.Start(ctx, n)
			})
		},
	)
}

// Start starts a node's agent, or what the lab has in its place, unless
// it runs.
func (a *Agents) Start(_ context.Context, node string) error {
	if _, err := a.running(agentName(node)); err == nil {
		return nil
	}
	if a.Manager == ByKeepalived {
		return a.startKeepalived(node)
	}
	_, err := a.start(node, agentName(node), "agent.log", []string{cmp.Or(a.Agent, a.Binary), "run", "--config", a.ConfigFile(node)},
		"BATON_DIE_AT="+a.DeathFile(node), "BATON_CLOCK_AHEAD="+a.clockAhead(node), "PATH="+a.programs())
	return err
}

// Stop stops a node's agent in good order.
func (a *Agents) Stop(ctx context.Context, node string) error {
	return a.stop(ctx, agentName(node), 30*time.Second)
}

// SetMode writes the mode into a node's configuration and restarts its agent,
// as an administrator would.
func (a *Agents) SetMode(ctx context.Context, node string, mode cluster.Mode) error {
	if !slices.Contains(a.Nodes(), node) {
		return fmt.Errorf("%q is no node of this lab; there are %s", node, strings.Join(a.Nodes(), ", "))
	}
	if a.Modes == nil {
		a.Modes = map[string]cluster.Mode{}
	}
	a.Modes[node] = mode
	return InTurn(
		a.save,
		func() error { return a.writeConfig(node) },
		func() error { return a.Stop(ctx, node) },
		func() error { return a.Start(ctx, node) },
	)
}

// Reconfigure edits every node's configuration file and has the agents read it.
func (a *Agents) Reconfigure(edit func(text string) string) error {
	for _, n := range a.Nodes() {
		b, err := os.ReadFile(a.ConfigFile(n))
		if err != nil {
			return fmt.Errorf("edit the configuration of %s: %w", n, err)
		}
		if err := writeFile(a.ConfigFile(n), []byte(edit(string(b))), 0o640); err != nil {
			return err
		}
		if err := a.signal(agentName(n), unix.SIGHUP); err != nil {
			return err
		}
	}
	return nil
}

// askAgent is how long an agent may take to answer the lab.
const askAgent = 2 * time.Second

// Status is what a node's agent says of the cluster.
func (a *Agents) Status(ctx context.Context, node string) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, askAgent)
	defer cancel()
	c := api.NewClient(a.ControlSocket(node))
	defer c.Close()
	st, err := c.Status(ctx)
	if err != nil {
		return api.Status{}, fmt.Errorf("ask the agent of %s: %w", node, err)
	}
	return st, nil
}

// newest is the status of the agent that knows the newest record.
func (a *Agents) newest(ctx context.Context) (api.Status, error) {
	var newest api.Status
	var silent []error
	for _, n := range a.Nodes() {
		st, err := a.Status(ctx, n)
		if err != nil {
			silent = append(silent, err)
		} else if !newest.HasRecord || st.Epoch > newest.Epoch {
			newest = st
		}
	}
	if !newest.HasRecord {
		return newest, errors.Join(append(silent, errors.New("no agent knows a record"))...)
	}
	return newest, nil
}

// Primary is the node that clients are led to.
func (a *Agents) Primary(ctx context.Context) (string, error) {
	if a.Manager == ByKeepalived {
		holders, err := a.virtual.HoldersOf(ctx, a.Addresses()[0])
		if err == nil && len(holders) != 1 {
			err = fmt.Errorf("the address is held by %v", holders)
		}
		if err != nil {
			return "", err
		}
		return holders[0], nil
	}

	if a.Manager == ByNobody || !slices.ContainsFunc(a.Nodes(),
		func(n string) bool { return a.modeOf(n) == cluster.ModeActive }) {
		return a.servers.WritablePrimary(ctx)
	}
	st, err := a.newest(ctx)
	if err == nil && st.Primary == "" {
		err = errors.New("no agent names a primary")
	}
	return string(st.Primary), err
}

// storeLeader is the node whose member leads the store. The agents look at the
// store now and then only, so it may take a moment until one knows.
func (a *Agents) storeLeader(ctx context.Context) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	err = Until(ctx, "an agent knows who leads the store", func(ctx context.Context) error {
		for _, n := range a.Nodes() {
			st, err := a.Status(ctx, n)
			if err == nil && st.Store.Leader != "" {
				leader = string(st.Store.Leader)
				return nil
			}
		}
		return errors.New("no agent knows who leads the store")
	})
	return leader, err
}

// Switchover asks for a planned switch, as a person would, and returns once it
// is done. Without a name the cluster chooses. flags are added to the command.
func (a *Agents) Switchover(ctx context.Context, to string, flags ...string) error {
	primary, err := a.Primary(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute) // longer than the catch-up may take
	defer cancel()
	args := []string{"switchover", "--socket", a.ControlSocket(primary), "--why", "the lab asks"}
	if to != "" {
		args = append(args, "--to", to)
	}
	return process.Run(ctx, a.Binary, append(args, flags...)...)
}

// agreed reports what the agents are not of one mind about.
func (a *Agents) agreed(ctx context.Context) error {
	st, err := Agreed(ctx, a.Nodes(), a.Status)
	if err != nil {
		return err
	}
	if since, err := time.Parse(time.RFC3339Nano, st.Since); err == nil && len(st.Lease.Voters) == 0 &&
		a.Agent == "" && time.Since(since) < takesOver {
		return errors.New("the store keeps the lease as yet")
	}
	return a.virtual.at(ctx, string(st.Primary))
}

// takesOver is within how long the nodes keep the lease themselves, if they can: agents of earlier versions cannot.
const takesOver = 8 * time.Second

// observed reports what keeps a lab in which agents only observe from being as it
// is after Up: they know who is primary and how they would begin.
func (a *Agents) observed(ctx context.Context) error {
	for _, n := range a.Nodes() {
		if a.modeOf(n) != cluster.ModeObserve {
			continue
		}
		st, err := a.Status(ctx, n)
		switch {
		case err != nil:
			return err
		case st.ObservePlan == nil || st.ObservePlan.Primary == "":
			return fmt.Errorf("%s does not know yet what would be done: %+v", n, st.ObservePlan)
		case st.Online != len(a.Nodes()):
			return fmt.Errorf("%s hears of %d of %d agents", n, st.Online, len(a.Nodes()))
		}
	}
	return nil
}

// Autopsy makes every agent write down what it was doing (SIGQUIT: the Go
// runtime prints all goroutines into the agent's log and ends it). The lab is
// of no use afterwards.
func (a *Agents) Autopsy(ctx context.Context) error {
	if a.Manager != ByBaton {
		return nil
	}
	for _, n := range a.Nodes() {
		p, err := a.running(agentName(n))
		if err != nil {
			continue // it has ended, and its log says how
		}
		if err := errors.Join(p.Signal(unix.SIGQUIT), p.Signal(unix.SIGCONT), p.Wait(ctx)); err != nil {
			return fmt.Errorf("look into the agent of %s: %w", n, err)
		}
	}
	return nil
}

// JumpClock sets the wall clock of a node's agent ahead by so much, or behind. It
// is the agent's alone: the hosts of a lab share one kernel, and its clock.
func (a *Agents) JumpClock(node string, ahead time.Duration) error {
	return writeFile(a.clockAhead(node), []byte(ahead.String()), 0o600)
}

// PassTime has the wall clocks of all agents go on by so much, as if it had passed.
func (a *Agents) PassTime(d time.Duration) error {
	for _, n := range a.Nodes() {
		var ahead time.Duration
		b, err := os.ReadFile(a.clockAhead(n))
		if err == nil {
			ahead, err = time.ParseDuration(string(b))
		}
		if Unless(os.ErrNotExist, err) != nil {
			return fmt.Errorf("read the clock of %s: %w", n, err)
		}
		if err := a.JumpClock(n, ahead+d); err != nil {
			return err
		}
	}
	return nil
}

func (a *Agents) setClock(_ context.Context, node string) error {
	return Unless(os.ErrNotExist, os.Remove(a.clockAhead(node)))
}
