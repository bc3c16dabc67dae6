package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// JoinOptions are the options of `baton join`.
type JoinOptions struct {
	SetupOptions
	Invitation            string
	KeepData, ReplaceData bool
}

// JoinFunc performs `baton join` up to the point where this host's agent is running.
type JoinFunc func(ctx context.Context, o JoinOptions, report func(string)) (SetupResult, config.Findings, error)

func newJoinCommand(e *Env) *cobra.Command {
	var o JoinOptions
	var p waitFlags
	cmd := &cobra.Command{
		Use: "join INVITATION|FILE", Short: "Add this host to a running cluster",
		Annotations: Properties{Local: true, WithoutCluster: true, Progress: "joining the cluster"}.Annotations(),
		Long: `Adds this host to a cluster, using the invitation or file from ` + "`baton node add`" + ` on
another node. It fetches the configuration, certificate and passwords from the cluster,
configures the database server as ` + "`baton setup`" + ` does, joins the cluster, starts the
agent, and waits until the server has the cluster's data and replicates.

All blocking problems are reported before anything is changed. A server with its own data
is left unchanged, unless it already replicates from the cluster or you declare its data
to be a copy of the cluster's (--keep-data) or disposable (--replace-data).

With an invitation from ` + "`baton node add --replace`" + `, the cluster first takes the former node
out. If this host was that node, its agent is stopped and its files are moved aside.

If the command is interrupted, run it again to continue.`,
		Example: "  baton join k3f…@10.0.0.11,10.0.0.12\n  baton join db4.join --dry-run",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return UsageErrorf("%s takes the invitation that `baton node add` printed on a node of the cluster", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			e.applyConfigAndClusterFlags(cmd, &o.SetupOptions)
			o.Invitation = strings.Join(args, "") // Concatenate the arguments: line wrapping may have split the pasted invitation.
			return e.joinCluster(cmd.Context(), o, p)
		},
	}

	flags := cmd.Flags()
	flags.BoolVar(&o.KeepData, "keep-data", false, "keep the server's data, because it is a copy of the cluster's, such as a backup")
	flags.BoolVar(&o.ReplaceData, "replace-data", false, "replace the server's data with a copy of the cluster's data")
	o.registerFlags(cmd)
	p.registerWaitFlags(cmd, "wait until the node replicates; --wait=false returns once its agent is running", 24*time.Hour)
	cmd.MarkFlagsMutuallyExclusive("keep-data", "replace-data")
	return cmd
}

func (e *Env) joinCluster(ctx context.Context, o JoinOptions, p waitFlags) error {
	result, err := e.runHostSetup(func(report func(string)) (SetupResult, config.Findings, error) { return e.wiring.Join(ctx, o, report) })
	if err != nil {
		return err
	}
	if o.DryRun || !p.wait {
		return e.printResult(result, func(b *strings.Builder) {
			if o.DryRun {
				fmt.Fprintf(b, "Nothing was changed. These steps would make this host %s of cluster %s.\n", result.Node, result.Cluster)
				return
			}
			fmt.Fprintf(b, "The agent of %s is running. `baton status` shows when the node is ready.\n", result.Node)
			if o.ReplaceData {
				b.WriteString("The server's data was not replaced. To replace it, repeat the command without --wait=false.\n")
			}
		})
	}

	c, err := e.agentClient()
	if err != nil {
		return err
	}
	defer c.Close()
	waiting, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	if err := e.waitUntilNodeJoined(waiting, c, cluster.NodeName(result.Node), o.ReplaceData, e.printStep); err != nil {
		if errors.Is(waiting.Err(), context.DeadlineExceeded) && ctx.Err() == nil {
			return exitErrorf(exitTimeout, "%s is not ready yet: %w; see `baton status`", result.Node, err)
		}
		return err
	}
	return e.printResult(result, func(b *strings.Builder) {
		fmt.Fprintf(b, "%s is a node of cluster %s.\n", result.Node, result.Cluster)
	})
}

// waitUntilNodeJoined waits until the node has fully joined, and reports each step that it waits for.
func (e *Env) waitUntilNodeJoined(ctx context.Context, c *api.Client, n cluster.NodeName, replaceData bool, report func(string)) error {
	lastReason := ""
	for {
		hasProgressBar := false
		reason, err := e.joinWaitReason(ctx, c, n, &replaceData, func(s progressStep) { hasProgressBar = true; e.progress.setStep(s) })
		if err != nil || reason == "" {
			return err
		}
		if reason != lastReason {
			lastReason = reason
			if !hasProgressBar {
				e.progress.setStep(progressStep{text: reason})
			}
			report(StripControlChars(reason))
		}
		select {
		case <-ctx.Done():
			return errors.New(lastReason)
		case <-time.After(pollInterval * 10):
		}
	}
}

// appendRefusal adds err to the reason for a wait, if the agent has refused a request. A refusal,
// such as that of an expired token, may never end. Other errors are normal while an agent starts.
func appendRefusal(reason string, err error) string {
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status < http.StatusInternalServerError {
		return reason + " (the request was refused: " + refusal.Message + ")"
	}
	return reason
}

// isHoldTemporary reports whether the hold of a node has ended, or ends when its channel has verified
// its GTID position.
func isHoldTemporary(ctx context.Context, c *api.Client, n cluster.NodeName) bool {
	raw, err := c.RawFacts(ctx)
	f, isKnown := raw.Facts[n]
	return err == nil && isKnown && f.Errant.IsZero() && (f.HoldReason == "" || f.Server.UnverifiedPosition == cluster.ByFilePosition)
}

// joinWaitReason returns what a new node is still waiting for, or "" if the node has fully joined.
// If *replace is true, it also requests a reclone of the node's data, at most once.
func (e *Env) joinWaitReason(ctx context.Context, c *api.Client, n cluster.NodeName, replace *bool, showReclone func(progressStep)) (string, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return appendRefusal("the agent is starting", err), nil
	}
	i := slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return r.Name == n })
	if i < 0 || !st.HasRecord {
		return "the agent is joining the store", nil
	}
	members, err := c.StoreMembers(ctx)
	if err != nil {
		return appendRefusal("the agent is joining the store", err), nil
	}
	for _, m := range members {
		if m.Node == n && m.State != api.MemberVoter {
			return "the store member is catching up and becomes a voter afterwards", nil
		}
	}

	row := st.Nodes[i]
	state, _ := st.ObserveReplica(row).Assess(cluster.NoLagLimit)
	switch {
	case row.Role == cluster.WitnessRole:
		return "", nil
	case st.Service && row.RuntimeRole != api.RoleUnreachable && row.IsServiceHealthy():
		return "", nil
	case st.Service:
		return "the service does not listen on all its ports or does not pass its checks", nil
	case st.Rejoin != nil && st.Rejoin.Node == n:
		*replace = false
		showReclone(progressOfRejoin(st))
		return "the server is receiving the cluster's data: " + DashIfEmpty(st.Rejoin.Progress), nil
	case *replace && row.RuntimeRole != api.RoleUnreachable && row.Server == cluster.ServerUp:
		// A server whose data can replicate may already be the only replica that acknowledges. Its reclone then
		// needs Force, and leaves the primary alone as it was before the join.
		op := api.OperationRequest{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinReclone, Force: true, Why: "baton join --replace-data"}
		if plan, err := c.PlanRejoin(ctx, op); err != nil {
			return appendRefusal("the server's data cannot be replaced yet", err), nil
		} else if plan.Refused != "" {
			return "the server's data cannot be replaced yet: " + plan.Refused, nil
		}
		_, err := c.SubmitRequest(ctx, op)
		*replace = err != nil
		return appendRefusal("a reclone of the server was requested", err), nil
	case st.Rejoined != nil && st.Rejoined.Node == n && st.Rejoined.Failed != "":
		return "", exitErrorf(exitFailed, "%s did not receive the cluster's data: %s. Fix the cause, then run `baton rejoin %s --reclone`", n,
			StripControlChars(st.Rejoined.Failed), n)
	case row.Held != "" && row.ReplError == "" && isHoldTemporary(ctx, c, n):
		return "the server's existing channel has to apply a new transaction", nil
	case row.Held != "":
		return "", exitErrorf(exitFailed, "%s has joined the cluster but is not replicating: %s (docs/operate/recover.md)", n, StripControlChars(row.Held))
	case row.ReplError != "":
		return "replication does not work yet: " + row.ReplError, nil
	case st.Phase != cluster.PhaseSteady || state != cluster.ReplicaStateHealthy || row.Behind == nil:
		return "the server is starting to replicate from " + DashIfEmpty(string(st.Primary)), nil
	case *row.Behind > maxCaughtUpLag:
		return "the server is catching up", nil
	}
	return "", nil
}

// maxCaughtUpLag is the number of transactions that a new replica may be behind and still count as
// caught up.
const maxCaughtUpLag = 100
