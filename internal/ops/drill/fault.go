package drill

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// Fault is one thing that a drill can do.
type Fault struct {
	Name string
	Help string
	// Way is the name of what it is to clients, in what `baton doctor` shows.
	Way    string
	Breaks bool // clients notice
	Here   bool // it happens on the primary's host, and so does the command
	Starts bool // the server has to be started afterwards
	Apart  bool // the primary's host keeps its address meanwhile

	doing string // with the primary's name
	kind  deed   // what the mender does; empty: nothing
}

// Faults are all of them, the default first.
func Faults() []Fault {
	return []Fault{
		{Name: "switchover", Help: "hand the role over as planned", Way: api.ScenarioSwitchover, Breaks: true,
			doing: "the role of %s is handed over"},
		{Name: "kill-server", Help: "kill the primary's server, as a crash does", Way: api.ScenarioServerCrash, Breaks: true,
			Here: true, Starts: true, doing: "the server of %s is killed", kind: kill},
		{Name: "hang-server", Help: "stop the primary's server in its tracks (SIGSTOP) for --for", Way: api.ScenarioServerHang,
			Breaks: true, Here: true, Starts: true, doing: "the server of %s hangs", kind: hang},
		{Name: "hang-agent", Help: "stop the primary's agent in its tracks for --for", Way: api.ScenarioHostLost, Breaks: true,
			Here: true, Apart: true, doing: "the agent of %s hangs", kind: hangAgent},
		{Name: "cut-network", Help: "have the primary's host lose every packet for --for", Way: api.ScenarioHostLost, Breaks: true,
			Here: true, Apart: true, doing: "the host of %s is cut off from the network", kind: cut},
		{Name: "none", Help: "only watch for --for, while you break something yourself",
			doing: "nothing is broken; what happens to %s is watched"},
	}
}

func faultOf(name string) (Fault, error) {
	var names []string
	for _, f := range Faults() {
		if f.Name == name {
			return f, nil
		}
		names = append(names, f.Name)
	}
	return Fault{}, wrong("there is no fault %q; there are %s", name, strings.Join(names, ", "))
}

// lasts reports whether it takes as long as the person says.
func (f Fault) lasts() bool { return f.kind != kill && f.Way != api.ScenarioSwitchover }

func (f Fault) did(primary cluster.NodeName) string { return fmt.Sprintf(f.doing, primary) }

func (f Fault) does(primary cluster.NodeName, long time.Duration) string {
	if f.lasts() {
		return f.did(primary) + " for " + long.String()
	}
	return f.did(primary)
}

// hit does it, and returns when it is mended.
func (f Fault) hit(ctx context.Context, d *drill) error {
	switch {
	case f.Way == api.ScenarioSwitchover:
		return d.switchOver(ctx)
	case f.kind == "":
		return wait(ctx, d.Lasts)
	}
	o, err := d.order(ctx)
	if err != nil {
		return err
	}
	return o.haveDone(ctx)
}

func (d *drill) switchOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recovery)
	defer cancel()
	state, err := d.Daemon.Submit(ctx, api.OperationRequest{Kind: cluster.RequestSwitchover, Why: "baton drill", Epoch: d.before.Epoch})
	if err == nil {
		state, err = d.await(ctx, state.ID)
	}
	if err == nil && state.Status != api.Done {
		err = &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("the switchover was %s: %s", state.Status, state.Detail)}
	}
	return err
}

// await waits for a switchover. It withdraws the request if the drill is interrupted or times out,
// so that the primary does not move later.
func (d *drill) await(ctx context.Context, id string) (api.RequestState, error) {
	state, err := d.Daemon.Await(ctx, id)
	if err == nil || ctx.Err() == nil {
		return state, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if _, failed := d.Daemon.Withdraw(ctx, id); failed != nil {
		err = fmt.Errorf("%w; request %s could not be withdrawn and may go on: %w", err, id, failed)
	}
	return state, err
}
