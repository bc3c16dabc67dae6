package reconcile

// planWaitForCandidateCatchUp makes the serving primary wait until the candidate of a requested
// switchover has almost caught up.
func planWaitForCandidateCatchUp(in Input, plan *Plan) {
	if c := in.CatchUp; in.CatchingUp {
		plan.addStep(LaneCatchUp, Step{StepKind: StepCatchUp, Epoch: in.Record.Epoch, Node: c.Candidate, RequestID: c.Request, On: c.SlowWriters})
	}
}

// drainStep returns the step that ends the primary's writes in a switchover.
func drainStep(in Input) Step {
	r := in.Record
	return Step{StepKind: StepDrain, Epoch: r.Epoch, On: in.CatchUp.SlowWriters && in.CatchUp.Request == r.Request}
}
