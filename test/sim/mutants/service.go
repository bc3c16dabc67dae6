package mutants

import "strings"

// servicePrefix begins the name of every mutant that only the runs of a service cluster detect.
const servicePrefix = "service: "

// IsForService reports whether the mutant must be tested with service clusters.
func (m Mutant) IsForService() bool { return strings.HasPrefix(m.Name, servicePrefix) }

// serviceMutants returns the mutants of the rules for services.
func serviceMutants() []Mutant {
	mutant := func(name, file, old, replacement string) Mutant {
		return Mutant{Name: servicePrefix + name, File: file, Old: old, New: replacement}
	}
	return []Mutant{
		mutant("gate of a standby node is open", "reconcile/reconcile.go",
			"	readable = readable && !in.Settings.Service\n", ""),
		mutant("switchover does not pause the clients", "../agent/executor/service.go",
			"		return h.drainService(ctx, s.Epoch)\n", "		return node.StepResult{FinalPosition: &cluster.Position{Epoch: s.Epoch}}, nil\n"),
		mutant("bootstrap ignores the node that has the VIP", "decide/service_election.go",
			"	case len(holders) == 1:\n", "	case len(holders) < 0:\n"),
		mutant("lease expiry counts as fencing of a node without a gate", "decide/service_election.go",
			"return w.Settings.Service && len(f.Addresses) > 0", "return false && len(f.Addresses) > 0"),
		mutant("failed check moves the VIP although all nodes fail", "decide/service_checks.go",
			"if !passes || !service.IsHealthy() || ", "if !passes && false || "),
		mutant("failed check moves the VIP before the other node has run its check", "decide/service_checks.go",
			"since := max(failedSince, cmp.Or(", "since := max(cmp.Or("),
		mutant("VIP moves to the node that recovers first from a shared failure", "decide/service_checks.go",
			"cmp.Or(w.CheckHistory.healthySince[n.Name], now), ", ""),
		mutant("flapping checks move the VIP without limit", "decide/service_checks.go",
			"failedSince.Add(service.FlapHold)", "failedSince"),
		mutant("rate limit keeps the VIP on a broken node", "decide/failure.go",
			"if w.Settings.Service && !serves {", "if false {"),
		mutant("shared failure raises no alert", "node/service.go",
			"n.Conditions.Set(cluster.NoHealthyNode, detail)", "_ = detail"),
		mutant("node with a failing check is never elected", "candidate/service.go",
			"case e.Planned && r.Service.HasFailingCheck() && !e.OldPrimaryFailsCheck:", "case r.Service.HasFailingCheck():"),
		mutant("election ignores failing checks", "candidate/pool.go",
			"return cluster.CheckFailed, r.Service.DescribeProblems()", `return cluster.CheckFailed, ""`),
		mutant("first promise wins regardless of preference", "decide/service_election.go",
			"	if now >= until {\n", "	if true {\n"),
		mutant("election waits for the promise of a lost host", "decide/service_election.go",
			"n != w.Record.Previous || w.hasReportedBeingFenced(n)", "true"),
		mutant("voters keep the lease of a pair", "cluster/cluster.go",
			"return s.Service && len(s.Nodes) == 2", "return false"),
		mutant("stopped service resigns during a pause", "reconcile/service.go",
			"return in.Settings.Service && in.Record.Paused != nil", "return false && in.Record.Paused != nil"),
	}
}
