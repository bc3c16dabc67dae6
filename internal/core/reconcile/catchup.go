package reconcile

// catchUp lets the primary wait for the candidate of a requested switchover while it serves.
func catchUp(in Input, plan *Plan) {
	if c := in.CatchUp; in.CatchingUp {
		plan.add(LaneCatchUp, Step{Kind: CatchUp, Epoch: in.Record.Epoch, Node: c.Candidate, Asked: c.Request, On: c.SlowWriters})
	}
}

// drainStep returns the step that ends the primary's writes in a handoff.
func drainStep(in Input) Step {
	r := in.Record
	return Step{Kind: Drain, Epoch: r.Epoch, On: in.CatchUp.SlowWriters && in.CatchUp.Request == r.Request}
}
