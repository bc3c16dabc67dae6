package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
)

func newCheckCommand(e *Env) *cobra.Command {
	cmd := newParentCommand("check", "Run a health check on this host, for keepalived and scripts",
		newHealthCheckCommand(e, "primary", "Check whether writers may be routed to this host", `Succeeds only while this node holds the lease and its gate is open. Use it as the
vrrp_script of keepalived, so that Baton decides which node has the VIP. See also
`+"`baton config keepalived`"+`.`, "  baton check primary\n  baton check primary --socket /run/baton/shop.sock --timeout 500ms",
			func() string { return "/primary" }),
		newCheckReplicaCommand(e), newCheckThrottleCommand(e),
		newHealthCheckCommand(e, "health", "Check whether this node's agent and server are healthy",
			"Succeeds if the agent is running, the store is reachable, and the server is up.", "  baton check health",
			func() string { return "/health" }))

	cmd.Long = `Queries this host's agent, which responds from memory. The exit code is 0 if the check
passes and 1 if it fails. Any other code means that the agent is not running or did not
respond within --timeout. One line of output gives the reason.

Every node serves the same checks over HTTP (docs/operate/monitoring.md). With --socket the
configuration is not read, which is faster.

In a service cluster, use the names active and standby for primary and replica.`
	return cmd
}

func newCheckReplicaCommand(e *Env) *cobra.Command {
	var lag time.Duration
	cmd := newHealthCheckCommand(e, "replica", "Check whether readers may be routed to this host", `Succeeds if this server replicates from the primary and is healthy. With --lag, its
replication lag must also be within the limit.`, "  baton check replica\n  baton check replica --lag 10s", func() string {
		return addLagLimitToURL("/replica", lag)
	})
	cmd.Flags().DurationVar(&lag, "lag", 0, "maximum replication lag (default: no limit)")
	return cmd
}

func newCheckThrottleCommand(e *Env) *cobra.Command {
	var lag time.Duration
	cmd := newHealthCheckCommand(e, "throttle", "Check whether a batch job may continue", `Succeeds if a primary is serving and no replica lags by more than the limit. Delayed
replicas, nodes in maintenance and failed nodes are ignored (docs/operate/load.md).`,
		"  until baton check throttle --lag 5s; do sleep 1; done", func() string { return addLagLimitToURL("/throttle", lag) })
	cmd.Flags().DurationVar(&lag, "lag", 0, "maximum replication lag (default: 2s, or two heartbeat intervals if that is longer)")
	return cmd
}

func addLagLimitToURL(path string, lag time.Duration) string {
	if lag == 0 {
		return path
	}
	return path + "?" + url.Values{"lag": {lag.String()}}.Encode()
}

// serviceCheckNames maps each health check command to its alias for a service cluster, such as
// "active" for "primary".
var serviceCheckNames = map[string][]string{"primary": {"active"}, "replica": {"standby"}}

// newHealthCheckCommand returns a command that runs one health check.
func newHealthCheckCommand(e *Env, use, short, long, example string, urlPath func() string) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: use, Aliases: serviceCheckNames[use], Short: short, Long: long, Example: example, Args: NoArgs,
		Annotations: Properties{ReadOnly: true}.Annotations(),
		RunE: e.withAgentClient(func(ctx context.Context, c *api.Client, _ []string) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			result, err := c.RunHealthCheck(ctx, urlPath())
			if err != nil {
				return err
			}
			err = e.printResult(result, func(b *strings.Builder) { fmt.Fprintln(b, StripControlChars(result.Reason)) })
			if err == nil && !result.OK {
				err = exitErrorf(exitFailed, "check failed: %s", StripControlChars(result.Reason))
			}
			return err
		}),
	}

	cmd.Flags().DurationVar(&timeout, "timeout", time.Second, "how long to wait for the agent")
	return cmd
}
