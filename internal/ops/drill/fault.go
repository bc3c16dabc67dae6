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

// Fault is a type of failure that a drill can inject.
type Fault struct {
	Name string
	Help string
	// OutageScenario is the name of the matching outage scenario in the output of `baton doctor`.
	OutageScenario   string
	Disruptive       bool // True if clients notice the fault.
	OnPrimaryHost    bool // the command must run on the primary's host
	NeedsServerStart bool // True if the server must be started again after the fault.
	KeepsAddress     bool // the primary's host keeps the VIP during the fault

	descriptionFormat string      // format string that takes the primary's name
	action            faultAction // what the injector process does; empty if none is needed
}

// Faults returns all supported faults, the default first.
func Faults() []Fault {
	return []Fault{
		{Name: "switchover", Help: "run a switchover", OutageScenario: api.ScenarioSwitchover, Disruptive: true,
			descriptionFormat: "%s hands over the primary role"},
		{Name: "kill-server", Help: "kill the primary's server, as in a crash", OutageScenario: api.ScenarioServerCrash, Disruptive: true,
			OnPrimaryHost: true, NeedsServerStart: true, descriptionFormat: "the server of %s is killed", action: actionKillServer},
		{Name: "hang-server", Help: "freeze the primary's server (SIGSTOP) for the duration of --for", OutageScenario: api.ScenarioServerHang,
			Disruptive: true, OnPrimaryHost: true, NeedsServerStart: true, descriptionFormat: "the server of %s hangs", action: actionHangServer},
		{Name: "hang-agent", Help: "freeze the primary's agent for the duration of --for", OutageScenario: api.ScenarioHostLost, Disruptive: true,
			OnPrimaryHost: true, KeepsAddress: true, descriptionFormat: "the agent of %s hangs", action: actionHangAgent},
		{Name: "cut-network", Help: "drop all packets on the primary's host for the duration of --for", OutageScenario: api.ScenarioHostLost, Disruptive: true,
			OnPrimaryHost: true, KeepsAddress: true, descriptionFormat: "the host of %s is cut off from the network", action: actionBlockNetwork},
		{Name: "none", Help: "only monitor for the duration of --for, while you inject a fault yourself",
			descriptionFormat: "no fault is injected; %s is only monitored"},
	}
}

func faultByName(name string) (Fault, error) {
	var names []string
	for _, f := range Faults() {
		if f.Name == name {
			return f, nil
		}
		names = append(names, f.Name)
	}
	return Fault{}, invalidInputError("unknown fault %q; the supported faults are %s", name, strings.Join(names, ", "))
}

// hasDuration reports whether the operator chooses how long the fault lasts.
func (f Fault) hasDuration() bool {
	return f.action != actionKillServer && f.OutageScenario != api.ScenarioSwitchover
}

func (f Fault) describe(primary cluster.NodeName) string {
	return fmt.Sprintf(f.descriptionFormat, primary)
}

func (f Fault) describeWithDuration(primary cluster.NodeName, duration time.Duration) string {
	if f.hasDuration() {
		return f.describe(primary) + " for " + duration.String()
	}
	return f.describe(primary)
}

// inject injects the fault and returns after it has been reverted.
func (f Fault) inject(ctx context.Context, d *drill) error {
	switch {
	case f.OutageScenario == api.ScenarioSwitchover:
		return d.switchOver(ctx)
	case f.action == "":
		return sleep(ctx, d.FaultDuration)
	}
	o, err := d.newFaultSpec(ctx)
	if err != nil {
		return err
	}
	return o.runInInjectorProcess(ctx)
}

func (d *drill) switchOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	state, err := d.Agent.SubmitRequest(ctx, api.OperationRequest{Kind: cluster.RequestSwitchover, Why: "baton drill", Epoch: d.initialStatus.Epoch})
	if err == nil {
		state, err = d.awaitSwitchover(ctx, state.ID)
	}
	if err == nil && state.Status != api.Done {
		err = &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("the switchover was %s: %s", state.Status, state.Detail)}
	}
	return err
}

// awaitSwitchover waits for a switchover to finish. It withdraws the request if the drill is
// interrupted or times out, so that the primary does not change later.
func (d *drill) awaitSwitchover(ctx context.Context, id string) (api.RequestState, error) {
	state, err := d.Agent.WaitForRequest(ctx, id)
	if err == nil || ctx.Err() == nil {
		return state, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if _, failed := d.Agent.CancelRequest(ctx, id); failed != nil {
		err = fmt.Errorf("%w; request %s could not be withdrawn and may go on: %w", err, id, failed)
	}
	return state, err
}
