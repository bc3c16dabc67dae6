package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

// StepKind says when an operator should take a step.
type StepKind string

// The values of StepKind.
const (
	StepCheck      StepKind = "check"       // The step changes nothing.
	StepRepair     StepKind = "repair"      // The step ends the problem.
	StepManual     StepKind = "manual"      // The operator must do what the note says. There is no command for it.
	StepWait       StepKind = "wait"        // The problem ends without the operator.
	StepLastResort StepKind = "last-resort" // The step can lose data. It is only for nodes that will not return.
)

// NextStep is a command with which an operator examines or repairs a problem.
type NextStep struct {
	// Kind is check, repair, manual, wait or last-resort.
	Kind StepKind `json:"kind"`
	// Command has no placeholders. It is absent if the step consists only of its Note.
	Command string `json:"command,omitempty"`
	// IsSQL is true for an SQL statement, and false for a shell command.
	IsSQL bool `json:"sql,omitempty"`
	// On is the node on which the command must run. If it is absent, use the responding node.
	On   cluster.NodeName `json:"on,omitempty"`
	Note string           `json:"note,omitempty"`

	IsPlacedByNote bool `json:"-"` // Note says where the command must run, because the node is not known
}

// String returns the step as a line that can be pasted: # begins a comment in a shell and in SQL.
func (s NextStep) String() string {
	comment := s.Note
	if s.On != "" {
		comment = strings.TrimSuffix(fmt.Sprintf("on %s: %s", s.On, s.Note), ": ")
	}
	if s.IsSQL {
		comment = "SQL " + comment
	}
	if comment == "" {
		return s.Command
	}
	return strings.TrimSpace(s.Command + "  # " + comment)
}

func newStep(kind StepKind, format string, args ...any) NextStep {
	return NextStep{Kind: kind, Command: fmt.Sprintf(format, args...)}
}

func (s NextStep) onHost(n cluster.NodeName) NextStep   { s.On = n; return s }
func (s NextStep) onServer(n cluster.NodeName) NextStep { s.On, s.IsSQL = n, true; return s }
func (s NextStep) withNote(note string) NextStep        { s.Note = note; return s }

func manualStep(note string) NextStep { return NextStep{Kind: StepManual, Note: note} }

// isRemedy reports whether the step says how the problem ends.
func (s NextStep) isRemedy() bool {
	return s.Kind == StepRepair || s.Kind == StepManual || s.Kind == StepWait
}

// SafeSteps returns the next steps without the last resorts.
func (p Problem) SafeSteps() []NextStep {
	return slices.DeleteFunc(slices.Clone(p.Next), func(s NextStep) bool { return s.Kind == StepLastResort })
}

// addNextSteps gives every root cause a remedy.
func (h *Health) addNextSteps(st Status) {
	for i, p := range h.Problems {
		if p.CausedBy != 0 {
			continue
		}
		steps := st.clusterSteps(p)
		for _, name := range p.Nodes {
			if h.findCauseOnNode(st, p, name) != nil {
				continue // the steps for this node are listed with its own root cause
			}
			n, _ := st.findNode(name)
			steps = slices.Concat(steps, st.hostSteps(p.Reason, n), st.replicaSteps(p.Reason, n), blockedWriteSteps(p.Reason, n), st.driftSteps(p.Reason, n))
		}
		if !slices.ContainsFunc(steps, NextStep.isRemedy) {
			steps = append(steps, st.generalSteps(p, len(steps) > 0)...)
		}
		for _, effect := range append(h.ConsequencesOf(p), p) {
			steps = append(steps, st.lastResortSteps(effect)...)
		}
		for _, step := range steps {
			if !slices.Contains(h.Problems[i].Next, step) {
				h.Problems[i].Next = append(h.Problems[i].Next, step)
			}
		}
	}
}

// clusterSteps returns the steps that do not depend on the nodes that have the problem.
func (st Status) clusterSteps(p Problem) (steps []NextStep) {
	switch p.Reason {
	case cluster.ClusterPaused:
		return []NextStep{newStep(StepRepair, "baton resume").withNote("enables automatic failover and repairs")}
	case cluster.ManualFailover:
		return []NextStep{newStep(StepRepair, "baton failover").withNote("promotes the best replica; not needed if the primary recovers")}
	case cluster.ClusterReleased:
		return []NextStep{newStep(StepRepair, "baton resume").withNote("when all agents run; checks the servers, and manages them again")}
	case cluster.StoreUnavailable:
		for _, n := range st.Nodes {
			if n.isOutOfContact() || n.Contact.Result == ContactResponds && len(st.nodesOutOfContact()) == 0 {
				steps = append(steps, st.missingAgentSteps(n)...)
			}
		}
	case cluster.DataUnverified:
		return []NextStep{newStep(StepRepair, "baton verify").withNote("when GTIDs are enabled and the replicas replicate")}
	case cluster.RehearsalFailed, cluster.RehearsalIncomplete:
		return st.rehearsalSteps(p.Reason)
	case cluster.StoreDegraded:
		return []NextStep{newStep(StepCheck, "baton store member list")}
	case cluster.NodesLost:
		for _, n := range st.LostNodes {
			steps = append(steps, st.readmissionSteps(n, "when its agent runs again")...)
		}
	case cluster.VotesShareHost, cluster.PrimaryIsNeverPromote:
		if st.Preview != nil && st.Preview.Switchover.Candidate != "" {
			return []NextStep{newStep(StepRepair, "baton switchover --to %s", st.Preview.Switchover.Candidate)}
		}
	case cluster.NoNewConnections:
		return st.clientAccessSteps(p)
	case cluster.PrimaryChangeInProgress, cluster.AwaitingFence, cluster.AwaitingCatchUp, cluster.AwaitingDrain:
		return []NextStep{waitStep("Baton continues automatically")}
	}
	return steps
}

func (st Status) lastResortSteps(p Problem) []NextStep {
	isElectionBlocked := slices.Contains([]cluster.Reason{cluster.AwaitingPromises, cluster.NoEligibleCandidate, cluster.NoCompleteReplica}, p.Reason)
	switch {
	case p.IsForecast:
	case st.RecoveryCommand != "" && (isElectionBlocked || p.Reason == cluster.StoreUnavailable || p.Reason == cluster.PrimaryDown || p.Reason == cluster.AwaitingFence):
		return []NextStep{newStep(StepLastResort, "%s", st.RecoveryCommand).
			withNote("only if those hosts are lost and powered off; it shows the possible data loss and asks first")}
	case isElectionBlocked && st.Preview != nil && st.Preview.ForcedFailover != nil && st.Preview.ForcedFailover.Candidate != "":
		return []NextStep{newStep(StepLastResort, "baton failover --force").
			withNote("only if the missing nodes are lost" + st.Terminology().SelectMessage("; acknowledged writes can be lost", ""))}
	}
	return nil
}

func (st Status) readmissionSteps(n cluster.NodeName, when string) []NextStep {
	if st.Service {
		return []NextStep{newStep(StepRepair, "baton node readmit %s", n).withNote(when)}
	}
	return []NextStep{newStep(StepCheck, "baton lost").onHost(n).withNote(when),
		newStep(StepRepair, "baton node readmit %s --rewind", n).withNote("undoes the transactions that only it has, and keeps their report")}
}

func waitStep(why string) NextStep { return newStep(StepWait, "baton status --wait").withNote(why) }

// hostSteps returns the steps for a problem of a node's host, agent, server process or configuration.
func (st Status) hostSteps(reason cluster.Reason, n NodeStatus) []NextStep {
	readLog := newStep(StepCheck, "journalctl -u baton -n 50").onHost(n.Name)
	isExplainedByReplacement := st.Phase == cluster.PhaseSteady && (reason == cluster.RejectedMaintenance || reason == cluster.NodeUnreachable)
	if m := (cluster.Record{Maintenance: st.Maintenance}).ReplacementOf(n.Name); m != nil && isExplainedByReplacement {
		return []NextStep{newStep(StepRepair, "baton node add %s=%s --replace %s", m.Successor.Name, m.Successor.Address, n.Name).onHost(st.Primary).
			withNote("then run the command that it prints; or repeat the earlier `baton join`, unless it still runs")}
	}
	switch reason {
	case cluster.RejectedMaintenance:
		return []NextStep{newStep(StepRepair, "baton maintenance %s off", n.Name).withNote("when the work is finished, or if no other node can take over")}
	case cluster.NodeUnreachable, cluster.PrimaryDown, cluster.ServerDown:
		if n.RuntimeRole == RoleUnreachable {
			return st.missingAgentSteps(n)
		}
		if reason == cluster.ServerDown && n.Server == cluster.ServerUp {
			return []NextStep{newStep(StepCheck, "SHOW FULL PROCESSLIST;").onServer(n.Name),
				manualStep("the server is busy: let the long statement finish, or end the session that blocks replication")}
		}
		return st.serverDownSteps(n, readLog)
	case cluster.Superseded:
		steps := st.readmissionSteps(n.Name, "review the transactions first")
		repair := &steps[len(steps)-1]
		repair.IsPlacedByNote = true
		repair.Note = "on a node of the recovered cluster" + st.Terminology().SelectMessage(": "+repair.Note, "")
		return steps
	case cluster.RepairFailing:
		if n.failsToConfigureReplication() && n.RejoinStep != nil && n.RejoinStep.isRemedy() && !st.isRejoining(n) {
			return []NextStep{readLog.withNote("continue only if the error shows a damaged system table"), *n.RejoinStep}
		}
		return []NextStep{readLog}
	case cluster.HookFailed:
		c, _ := n.findCondition(reason)
		command := cmp.Or(c.Command, "baton restart") // an older agent forgets the failure only when it restarts
		return []NextStep{readLog, newStep(StepRepair, "%s", command).onHost(n.Name).withNote("first do manually what the hook should have done; it does not run again")}
	case cluster.PasswordExpiring, cluster.ServerCertificateExpiring:
		return st.expirySteps(reason, n)
	case cluster.CertificateExpiring, cluster.CertificateExpired:
		return st.certificateSteps(reason, n)
	case cluster.DiskUnfit:
		return []NextStep{newStep(StepCheck, "df -h").onHost(n.Name)}
	case cluster.MisconfiguredNode:
		steps := []NextStep{newStep(StepCheck, "baton config check").onHost(n.Name)}
		if n.Mode == cluster.ModeActive {
			steps = append(steps, newStep(StepCheck, "baton setup --dry-run").onHost(n.Name).withNote("shows what `baton setup` would restore, such as its option file"))
		}
		return steps
	case cluster.StartupCheckFailed, cluster.UnfitAsPrimary, cluster.AccountRefused, cluster.ReplicationTLS, cluster.GTIDsDisabled, cluster.SiteMissing,
		cluster.ServerFilesDiffer, cluster.FirewallGateUnavailable, cluster.SettingsOutdated, cluster.ClonedServer, cluster.ConfigDiffers, cluster.PrimaryReadOnly:
		return []NextStep{newStep(StepCheck, "baton config check").onHost(n.Name)}
	}
	return nil
}

// serverDownSteps advises a start only if none has failed. readLog shows the agent's log.
func (st Status) serverDownSteps(n NodeStatus, readLog NextStep) []NextStep {
	log, start, checks := n.serverLog(), n.repairCommand(cluster.ServerDown), []NextStep{readLog}
	if log.ReadCommand != "" && log.ReadCommand != Withheld {
		checks = append(checks, newStep(StepCheck, "%s", log.ReadCommand).onHost(n.Name).withNote("the server's error log"))
	}
	var resume []NextStep
	if st.Paused != nil && n.Name == st.Primary {
		resume = append(resume, newStep(StepRepair, "baton resume").withNote("a restarted primary stays read-only during a pause"))
	}
	switch {
	case n.Server == cluster.ServerUp && n.ReadOnly:
		return append(checks, resume...)
	case st.isRejoining(n) || n.Server != cluster.ServerStopped:
	case n.failsToStart() && n.RejoinStep != nil && n.RejoinStep.isRemedy():
		checks[len(checks)-1].Note = "the start keeps failing; continue only if the server's error log shows damaged data"
		return append(checks, *n.RejoinStep)
	case start == "":
	case n.failsToStart() || log.HasFailedStart:
		return append(checks, manualStep("fix the cause of the failed start; if Baton then does not start the server, run "+start).onHost(n.Name))
	default:
		return slices.Concat(checks, []NextStep{newStep(StepRepair, "%s", start).onHost(n.Name)}, resume)
	}
	return checks
}

func (st Status) isRejoining(n NodeStatus) bool { return st.Rejoin != nil && st.Rejoin.Node == n.Name }

// replicaSteps returns the steps for a problem of a node's replication or data.
func (st Status) replicaSteps(reason cluster.Reason, n NodeStatus) []NextStep {
	readReport := newStep(StepCheck, "baton lost").onHost(n.Name).withNote("review the transactions first")
	rejoin := *cmp.Or(n.RejoinStep, new(previewRejoinStep(n.Name)))
	sql := func(kind StepKind, statement string) NextStep {
		if n.Flavor == flavor.MySQL {
			statement = flavor.TranslatorForVersion(n.ServerVersion).Translate(statement)
		}
		return newStep(kind, "%s;", statement).onServer(n.Name)
	}
	_, isStoppedByOperator := n.findCondition(cluster.ReplicationStopped)
	switch {
	case st.isRejoining(n) && slices.Contains(nodeFailures, reason):
		return []NextStep{waitStep("the rejoin is in progress")}
	case reason == cluster.RecoveryTruncatedBinlog && n.repairCommand(reason) != "":
		return []NextStep{readReport, newStep(StepRepair, "%s", n.repairCommand(reason)).onHost(n.Name).withNote("archives the report")}
	case reason == cluster.RecoveryTruncatedBinlog, reason == cluster.UnacknowledgedDropped:
		return []NextStep{readReport.withNote("")}
	case n.Name == st.Primary && reason == cluster.HistoryChanged:
		return st.primaryHistorySteps(n)
	case n.Name == st.Primary:
	case reason == cluster.ClonedServer && n.repairCommand(reason) != "":
		return []NextStep{newStep(StepRepair, "%s", n.repairCommand(reason)).onHost(n.Name).withNote("restarts the replica with a new server_uuid; Baton then compares its data")}
	case reason == cluster.Diverged && n.Lost == "" && isStoppedByOperator:
		return []NextStep{manualStep("start the applier (SQL thread) unless a backup is running, because a report reads only applied transactions").onHost(n.Name)}
	case reason == cluster.Diverged && n.Lost == "":
		return []NextStep{waitStep("Baton has not written the report of these transactions yet")}
	case reason == cluster.Diverged:
		return []NextStep{readReport.withNote("review the transactions first; baton verify " + string(n.Name) + " compares the rows"), rejoin}
	case reason == cluster.DataDiffers:
		return []NextStep{newStep(StepCheck, "baton verify --last").withNote("continue only if the primary's data is right"), rejoin}
	case reason == cluster.HistoryChanged, reason == cluster.RejectedOnHold,
		reason == cluster.ReplicationStopped && n.Source == "" && n.RejoinStep != nil:
		return []NextStep{rejoin}
	case reason == cluster.ReplicaBroken && n.RejoinStep != nil:
		showError := "SHOW REPLICA STATUS"
		if n.Flavor == flavor.MySQL && n.ApplierStopped { // the status has only the coordinator's message
			showError += "; SELECT last_error_message FROM performance_schema.replication_applier_status_by_worker WHERE last_error_number != 0"
		}
		return []NextStep{sql(StepCheck, showError).withNote("if you can fix the cause, start replication again; no copy is needed"), rejoin}
	case reason == cluster.ReplicationStopped && n.Source != "" && n.Replication != ReplicationConnecting:
		return []NextStep{sql(StepRepair, "START REPLICA").withNote("unless a backup is running")}
	case reason == cluster.ReplicaBroken, reason == cluster.ReplicationStopped:
		return []NextStep{sql(StepCheck, "SHOW REPLICA STATUS").withNote("also check the network to the primary")}
	}
	return nil
}

// driftSteps returns the steps for a replica whose accounts, stored programs or settings differ or were not compared.
func (st Status) driftSteps(reason cluster.Reason, n NodeStatus) []NextStep {
	repair := newStep(StepRepair, "%s", n.repairCommand(reason))
	switch primary := st.servingNode(); {
	case primary == "" || primary == n.Name:
	case reason == cluster.NotCompared && repair.Command != "":
		return []NextStep{repair.onServer(primary).withNote("it is replicated, so replicas outside the cluster need this account too")}
	case reason == cluster.ServerDiffers && repair.Command != "":
		return []NextStep{repair.onServer(n.Name).withNote("if the primary's values are right; also correct the option file")}
	case reason == cluster.ServerDiffers:
		return []NextStep{newStep(StepCheck, "baton verify --quick %s", n.Name).withNote("lists all differences")}
	}
	return nil
}

// primaryHistorySteps returns the steps for a primary whose GTID history was changed outside replication.
func (st Status) primaryHistorySteps(primary NodeStatus) (steps []NextStep) {
	if statement := primary.repairCommand(cluster.HistoryChanged); statement != "" {
		return []NextStep{newStep(StepRepair, "%s", statement).onServer(primary.Name).withNote("repeat it if a concurrent commit makes it fail")}
	}
	for _, n := range st.Nodes {
		if n.HistoryOutdated && n.Name != primary.Name {
			steps = append(steps, st.replicaSteps(cluster.HistoryChanged, n)...)
		}
	}
	if len(steps) == 0 {
		return nil
	}
	return slices.Insert(steps, 0, newStep(StepCheck, "baton rejoin --all --dry-run").withNote("continue only if the primary's data is right"))
}

// blockedWriteSteps returns the steps for a primary whose clients block each other.
func blockedWriteSteps(reason cluster.Reason, n NodeStatus) []NextStep {
	repair := newStep(StepRepair, "%s", n.repairCommand(reason)).onServer(n.Name)
	list := newStep(StepCheck, "SHOW FULL PROCESSLIST;").onServer(n.Name)
	switch {
	case reason == cluster.PrimaryOverloaded:
		return []NextStep{list}
	case reason != cluster.WritesLocked && reason != cluster.TableLocked && reason != cluster.RowsLocked && reason != cluster.ConnectionsExhausted:
		return nil
	case repair.Command == "":
		return []NextStep{list}
	case reason == cluster.ConnectionsExhausted:
		return []NextStep{list.withNote("find the client that holds the connections"), repair.withNote("if the host has enough memory")}
	}
	return []NextStep{repair.withNote("aborts the transaction, schema change or backup of that session")}
}

// repairCommand returns the command that the node's agent suggests for a condition, or "".
func (r NodeStatus) repairCommand(reason cluster.Reason) string {
	if c, _ := r.findCondition(reason); c.Command != Withheld {
		return c.Command
	}
	return ""
}
