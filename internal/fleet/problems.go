package fleet

import (
	"cmp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config/installed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/platform/shellquote"
)

// listProblems returns the value of ClusterSummary.Problems.
func (o Observation) listProblems() []api.Problem {
	if o.Err != nil {
		m := cluster.NewMessage("status-unavailable", "%s", o.Err)
		return []api.Problem{{ID: 1, Severity: reasons.Critical, Detail: m.Text, Message: m, Next: []api.NextStep{
			{Kind: api.StepManual, Note: "check the cluster's entry and credentials, and run `baton status` on its nodes"}}}}
	}
	all := slices.DeleteFunc(api.AssessHealth(o.Status).Problems, func(p api.Problem) bool { return p.Severity == reasons.Notice })
	for _, p := range all {
		for i, step := range p.Next {
			p.Next[i] = o.placeStep(step)
		}
	}
	for i, conflict := range o.Conflicts {
		all = slices.Insert(all, i, api.Problem{ID: unusedID(all), Severity: reasons.Critical, Detail: conflict, Next: []api.NextStep{
			{Kind: api.StepManual, Note: "give one of the clusters another VIP"}}})
	}
	return all
}

func unusedID(all []api.Problem) (id int) {
	for _, p := range all {
		id = max(id, p.ID)
	}
	return id + 1
}

// placeStep makes a step of the cluster's status usable from the fleet. The fleet's token is usually
// read-only, so a command runs on the responding node, or on this host if the agent is local.
func (o Observation) placeStep(step api.NextStep) api.NextStep {
	st := o.Status
	if step.Command == api.Withheld || step.Note == api.Withheld {
		step = api.NextStep{Kind: api.StepCheck, Command: "baton status", Note: "shows the repair, which the agent withholds without a token"}
	}
	if step.Command == "" || step.IsSQL {
		return step
	}
	needsNode := step.On == "" && !step.IsPlacedByNote
	if arguments, isBaton := strings.CutPrefix(step.Command, "baton "); isBaton && needsNode && isSocket(o.Agent) {
		step.Command = "baton " + arguments + " " + shellquote.Join("--socket", o.Agent)
		return step
	}
	if needsNode {
		i := slices.IndexFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Name == st.Node })
		if step.On = st.Node; i >= 0 {
			step.On = cmp.Or(st.Nodes[i].Host, st.Node) // a witness can run on the host of a data node
		}
	}
	onHost := installed.Cluster{Name: st.Cluster}
	if st.Unit == installed.SystemdUnitOf(st.Cluster) {
		onHost.File = installed.ConfigFileOf(st.Cluster)
	}
	step.Command = onHost.QualifyCommandsIn(step.Command)
	return step
}
