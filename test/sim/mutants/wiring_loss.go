package mutants

// lossMutants are bugs in the evidence for the loss verdict, and in adoption and comparisons.
var lossMutants = wiringTable{
	"agent/executor/readonly.go": {
		{"without an acknowledgement", "short fencing attempt does not read the counters", "defer cancel()\n\th.completeCommitWatch(ctx)", "defer cancel()"},
	},
	"db/mariadb/observe.go": {
		{"without an acknowledgement", "released commits are not reported", "Released: released", "Released: released * 0"},
		{"without an acknowledgement", "old MariaDB does not count killed waits", "flavor.NeedsInitRplRole(id.Flavor, id.Version)", "true"},
	},
	"agent/errant/primary_epoch.go": {
		{"without an acknowledgement", "gap is not saved with the epoch", "\tt.Commits = n.Commits.CommitWatch\n", ""},
	},
	"agent/errant/acknowledged.go": {
		{"errant transactions", "reused GTIDs count as unacknowledged", "!s.reused.IsZero() && !all.RolledBack", "false"},
		{"errant transactions", "history is not corrected after lost writes", "a.OnLostWrites(w.Epoch+1, own)", ""},
		{"errant transactions", "failed report counts as harmless", "report.err == nil && (", "report.err != nil || ("},
	},
	"agent/errant/auditor.go": {
		{"errant transactions", "shutdown counts as a crash in a report", "err == nil && !wasShutDown", "err == nil || !wasShutDown"},
		{"unmanaged replicas", "report ignores unmanaged acknowledgements", "= now.primaryEpoch.Commits.ForeignAcks", "= false"},
	},
	"agent/errant/crash_log_unreadable.go": {
		{"errant transactions", "shortened log counts as intact", "e.RestartedSize >= e.Size", "e.RestartedSize > 0"},
		{"errant transactions", "missing log counts as intact", "e.Size > 0 && ", ""},
	},
	"agent/verify/omissions.go": {
		{"loss verdict", "doubt ends with the filter", "s.WasFiltered = s.WasFiltered || view.isFiltered", "s.WasFiltered = view.isFiltered"},
		{"loss verdict", "skipped data conflict is no doubt", "s.WasFiltered || !isRepaired", "s.WasFiltered || false && !isRepaired"},
	},
	"agent/verify/doubt.go": {
		{"log matching", "doubt is not saved", "\tv.commit()\n", ""},
		{"log matching", "running comparison clears a newer doubt", "v.state.WasFiltered, v.state.MayOmitChanges = true, true", "v.state.WasFiltered = true"},
		{"comparisons", "doubted replica confirms the primary", " && !v.WasFiltered", ""},
		{"comparisons", "comparison from before the epoch confirms the primary", "case !isKnown:", "case false && !isKnown:"},
	},
	"agent/verify/differences.go": {
		{"comparisons", "unfinished comparison clears a difference", "report.Finished && ", ""},
		{"comparisons", "comparison with a new primary clears a difference", "d.Primary == r.Primary || ", "true || "},
	},
	"db/compare/proof.go": {
		{"comparisons", "unknown event counts as no change", "!logged.RowsKnown || byKey", "byKey"},
	},
	"db/compare/keyless.go": {
		{"comparisons", "missing rows prove an extra row", "extra > rowImages ||", "missing+extra > rowImages ||"},
	},
	"db/compare/held.go": {
		{"comparisons", "reused key explains a held row", " && !(logged.Inserted[i] && s.content[replica].Rows > 0)", ""},
		{"comparisons", "held server may write during a comparison", "!held.Logged.Equal(p.initialGTIDs)", "false"},
		{"comparisons", "shared transaction explains a held row", "err != nil || !q.Has.Contains(id)", "true || err != nil || !q.Has.Contains(id)"},
	},
	"ops/adoption/takeover.go": {
		{"adoption", "writes on the passive side are ignored", "servers.MarkWritesSince(earlier)", ""},
		{"adoption", "passive side is not checked after it became read-only", `add("check again that no other server has taken writes", confirmPrimary)`, ""},
	},
	"agent/leasekeeper/peers.go": {
		{"age of a position", "heartbeat hides the age of its position", "heartbeat = new(heartbeat.WithPositionAge(p.Clock.Now()))", ""},
		{"12", "agent that cannot start counts as alive", "if r.StartFailure != nil {", "if false {"},
	},
}
