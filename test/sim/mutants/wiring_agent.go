package mutants

// agentMutants are bugs in the main loop and its wiring.
var agentMutants = wiringTable{
	"agent/loop.go": {
		{"4", "failed step counts as without effect", "l.node.RecordStepFailure(result.step, l.clock.Now())", ""},
		{"12", "observing node acts", "l.node.Mode == cluster.ModeActive", "true"},
		{"23", "record counts as applied while old steps run", "l.stepQueues.AreRunningStepsStillPlanned(result.Plan.Steps)", "true"},
		{"7", "plan ignores the running steps", "l.stepQueues.RunningSteps()", "nil"},
		{"5", "plan ignores this node's vote", "l.voter.CurrentVote()", "new(leasekeeper.Voter).CurrentVote()"},
		{"11", "decision ignores a store outage", "StoreUnavailable: unreachable", "StoreUnavailable: false && unreachable"},
		{"11", "decision ignores when the store recovered", "StoreRecoveredAt: recoveredAt", "StoreRecoveredAt: recoveredAt * 0"},
		{"6", "inherited gate is not extended", "l.renewer.IsKeepingGateOpen()", "true"},
		{"1", "voter misses a new record", "l.voter.Update(r, l.node.Cache.Lease)", ""},
		{"9", "new epoch is not saved", "l.saveState(l.state)", ""},
		{"4", "status counts from its arrival", "UpdateServerStatus(s, began)", "UpdateServerStatus(s, l.clock.Now())"},
		{"loss verdict", "shutdown counts as a crash", "ServerExiting, true)", "ServerExiting, false)"},
		{"32", "exiting server counts as stopped", "cluster.ServerExiting, false)", "cluster.ServerStopped, false)"},
		{"4", "agent stops during fencing", "!l.stepQueues.HasRunningSteps()", "true"},
	},
	"agent/lanes.go": {
		{"4", "unwanted step is not cancelled", "l.cancelFuncs[lane]()", "_ = lane"},
		{"4", "cancelled step does not learn the cause", "executor.ErrStepCancelled", "executor.ErrLeaseExpired"},
	},
	"agent/store_events.go": {
		{"10", "voter starts from an unreadable lease", "s.Record.Err == nil && s.Lease.Err == nil", "s.Record.Err == nil && true"},
		{"1", "voter misses a new lease", "l.voter.Update(l.node.Cache.Record, l.node.Cache.Lease)", ""},
		{"10", "unreadable value in a snapshot is not noticed", "l.onUnreadableValue(key, err, s.Lease.Rev, now)", "_, _ = key, err"},
		{"10", "unreadable change is not noticed", "l.onUnreadableValue(c.Key, c.Err, c.Rev, now)", ""},
		{"9", "restored store is not noticed", "l.node.Cache.CheckSnapshotRevisions(node.StoreRevisions{Store: s.At, Record: s.Record.Rev})", ""},
		{"11", "broken watch counts as a response", "b.Err != nil", "false"},
		{"10", "deleted lease is forgotten", "case c.Deleted:", "case false:"},
	},
	"agent/record_swapper.go": {
		{"5", "swap omits the lease revision", "out.LeaseRev", "map[bool]*cluster.Revision{true: out.LeaseRev}[out.ChangesVoters]"},
		{"11", "voters change without their grants", "if !may", "if false && !may"},
		{"11", "failed voter change counts as applied", "rev, sent, err)", "rev, sent, nil)"},
	},
	"agent/store_client.go": {
		{"1", "acquisition omits the lease revision", "r.Key != nil", "false"},
		{"11", "first renewal leaves the record unchanged", "r.RewriteRecord != nil", "false"},
		{"11", "voter change leaves the lease key unchanged", "w.newLease != nil", "false"},
		{"5", "store client drops the lease revision", "SwapRecord(ctx, w.prevRev, w.leaseRev", "SwapRecord(ctx, w.prevRev, nil"},
	},
	"agent/state.go": {
		{"9", "corrupt state file counts as empty", "errors.Is(err, fs.ErrNotExist)", "true"},
	},
	"agent/state_writer.go": {
		{"9", "fencing waits for the disk", "s.StepKind != reconcile.StepFence", "true"},
	},
	"agent/lost_transactions.go": {
		{"29", "errant transactions are not saved", "m.Errant = l.node.Divergence.Errant", ""},
		{"18", "discarded relay log is not saved", "m.DiscardedRelayLog.At.Equal(l.state.DiscardedRelayLog.At)", "true"},
		{"loss verdict", "commit gap is not saved", "m.PrimaryEpoch.Equal(l.state.PrimaryEpoch)", "true"},
	},
	"agent/wiring.go": {
		{"9", "saved epoch is not restored", "max(state.Epoch,", "max(0,"},
		{"29", "errant transactions are not restored", "Errant: state.Errant", "Errant: persistentState{}.Errant"},
		{"18", "discarded relay log is not restored", "state.DiscardedRelayLog", "cluster.Position{}"},
		{"loss verdict", "commit gap is not restored", "state.PrimaryEpoch.Commits", "cluster.CommitWatch{}"},
		{"5", "holder ignores that the store is external", "id.ExternalStore", "false"},
		{"9", "steps do not wait for the state file", "a.stateWriter.delaySteps(l.stepQueues)", ""},
		{"40", "steps ignore an unfinished recovery", "guardStepsDuringRecovery(l.stepQueues, a.recovery)", ""},
		{"40", "node never suspects a recovery", "addComponent(l, afterSteps, a.recovery)", ""},
	},
	"agent/agent.go": {
		{"1", "voter gets no start time", "a.voter.StartedAt = a.clock.Now()", "a.voter.StartedAt = -1 << 40"},
		{"3", "managed host starts without a gate", "a.state.Epoch != 0", "false"},
		{"9", "all agent processes have one ID", "_, _ = rand.Read(b[:])", ""},
		{"40", "superseded node restarts unfenced", "a.loop.fenceAfterRecoveryElsewhere(g)", ""},
	},
	"agent/recovery.go": {
		{"40", "superseded node keeps voting", "l.voter.Update(l.node.Cache.Record, l.node.Cache.Lease)", ""},
		{"40", "settings that list the node as lost are ignored", "s.Recovery.IsLost(self)", "false"},
		{"41", "generation in an endpoint is ignored", "l.node.FenceIfEndpointShowsRecovery(epoch, env.clock.Now())", "false"},
		{"41", "generation in an endpoint is not saved", `m.Supersede(epoch.Generation(), "endpoint "+endpoint)`, ""},
		{"40", "cancelled recovery keeps its epoch", "s.Epoch = before", ""},
	},
	"agent/host.go": {
		{"3", "stopping agent always removes the gate", "h.workload.PrepareGateRemoval(ctx)", "true"},
		{"12", "observing node installs a gate", "if h.observeOnly {", "if false {"},
	},
	"agent/host_gate.go": {
		{"3", "gate starts open", "(ctx, fence.Closed, 0)", "(ctx, fence.ReadOnly, 0)"},
		{"3", "unsupported kernel is accepted", "err = h.gateSupportErr", ""},
		{"14", "VIP outlasts the lease", "Extend(ctx, until)", "Extend(ctx, until.Add(time.Minute))"},
	},
	"agent/host_adapters.go": {
		{"3", "resets omit the discovered ports", "ports != nil", "false"},
		{"34", "gate of a service covers every address", "c.IsService()", "false"},
	},
	"agent/server_ports.go": {
		{"3", "gate omits the discovered ports", "err = h.addDiscoveredPortsToGate(ctx)", ""},
	},
	"agent/host_service.go": {
		{"35", "VIP of another program is not reported", "!v.isAdopted()", "false"},
	},
	"agent/adoption.go": {
		{"12", "adoption step runs in a started cluster", "if hasStarted", "if false && hasStarted"},
	},
	"agent/restart.go": {
		{"9", "restart does not wait for the state file", "r.state.awaitWrite(ctx)", "error(nil)"},
	},
}
