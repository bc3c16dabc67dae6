package api

import (
	"github.com/baton-db/baton/internal/core/cluster"
)

// rehearsalSteps returns the repairs of the failed logins of all nodes.
func (st Status) rehearsalSteps(reason cluster.Reason) (steps []NextStep) {
	for _, n := range st.Nodes {
		for _, f := range n.LoginFailures {
			switch {
			case f.Reason() != reason, f.Detail == Withheld, n.RuntimeRole == RoleUnreachable:
			case f.RepairNeedsPrimary && f.RepairOn != st.Primary: // on a former primary, it would be an errant transaction
			case f.SQL != "":
				steps = append(steps, newStep(StepRepair, "%s", f.SQL).onServer(f.RepairOn))
			case f.Command != "":
				steps = append(steps, newStep(StepRepair, "%s", f.Command).onHost(f.RepairOn).
					withNote("sets the password from that file; for a new password, first change the file on every node and reload the agents"))
			case f.Remedy != "":
				steps = append(steps, manualStep(f.Remedy))
			}
		}
	}
	return steps
}

// expirySteps returns the repair of a password or a server certificate that expires on a node.
func (st Status) expirySteps(reason cluster.Reason, n NodeStatus) []NextStep {
	switch repair := newStep(StepRepair, "%s", n.repairCommand(reason)); {
	case repair.Command == "":
	case reason == cluster.ServerCertificateExpiring:
		return []NextStep{repair.onServer(n.Name)}
	case st.Primary != "":
		return []NextStep{repair.onServer(st.Primary).withNote("or rotate the passwords (docs/operate/security.md)")}
	}
	return nil
}
