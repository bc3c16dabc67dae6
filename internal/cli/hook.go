package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/importer/legacyhook"
)

// newHookCommand returns the command `baton hook`. Most subcommands run the scripts of another
// failover manager, and `baton import` generates hooks that call them.
func newHookCommand(e *Env) *cobra.Command {
	cmd := newParentCommand("hook", "Clear a hook's failure, or run another failover manager's script", newHookClearCommand(e),
		newOrchestratorHookCommand(e), newMHAHookCommand(e), newKeepalivedHookCommand(e), newReplicationManagerHookCommand(e))
	cmd.Long = `Use the command of another failover manager in a hook to call its script with the
arguments, placeholders and environment that it expects. ` + "`baton import`" + ` generates such hooks.

It reads the hook's event from standard input. To test a script:

  echo '{"phase":"steady","from":"db1","to":"db2"}' | baton hook mha report_script /usr/local/bin/report`
	return cmd
}

func newHookClearCommand(e *Env) *cobra.Command {
	return &cobra.Command{
		Use: "clear", Short: "End the problem hook-failed on this node", Args: NoArgs,
		Long: `Removes the failed runs of this node's hooks from the status, and prints them. They stay in
the history. No hook runs again, because its event may be outdated: first correct the hook,
and do manually what it should have done.`,
		Example: "  baton hook clear",
		RunE: newFetchAndPrintRunFunc(e, (*api.Client).ClearHookFailures, func(b *strings.Builder, cleared api.ClearedHookFailures) {
			if len(cleared.Failures) == 0 {
				fmt.Fprintf(b, "no hook has failed on %s; run this command on the node that `baton status` names\n", cleared.Node)
			}
			for _, failure := range cleared.Failures {
				fmt.Fprintf(b, "cleared on %s: %s\n", cleared.Node, StripControlChars(failure))
			}
		}),
	}
}

// addHostsFlag adds the flag that maps node names to the host names that scripts expect.
func addHostsFlag(cmd *cobra.Command, hosts *[]string) {
	cmd.Flags().StringSliceVar(hosts, "hosts", nil,
		"host names to pass to scripts, as `NODE=HOST`,… (default: the node names)")
}

func newOrchestratorHookCommand(e *Env) *cobra.Command {
	var hosts []string
	var shell string
	cmd := &cobra.Command{
		Use: "orchestrator LIST COMMAND...", Short: "Run the commands of an orchestrator hook list",
		Annotations: Properties{Local: true, DatabaseOnly: true}.Annotations(),
		Long: `LIST is one of ` + strings.Join(legacyhook.OrchestratorHookNames(), ", ") + `.
Placeholders such as {failedHost} and {successorHost} are replaced, and the environment has
ORC_FAILED_HOST, ORC_SUCCESSOR_HOST and all others. A command that ends with & is not waited for.`,
		Example: "  baton hook orchestrator PostFailoverProcesses 'logger {failedHost} failed, {successorHost} took over'",
		Args:    newHookArgsValidator(legacyhook.OrchestratorHookNames(), 1000),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.runOtherToolScripts(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.ScriptCall, error) {
				host, err := os.Hostname()
				return legacyhook.OrchestratorScriptCalls(event, host, args[0], shell, args[1:]), err
			})
		},
	}
	addHostsFlag(cmd, &hosts)
	cmd.Flags().StringVar(&shell, "shell", "bash", "`program` that runs the commands, with -c")
	return cmd
}

func newMHAHookCommand(e *Env) *cobra.Command {
	var hosts []string
	var m legacyhook.MHAOptions
	var passwordFile string
	cmd := &cobra.Command{
		Use: "mha PARAMETER SCRIPT", Short: "Run an MHA script",
		Annotations: Properties{Local: true, DatabaseOnly: true}.Annotations(),
		Long: `PARAMETER is one of ` + strings.Join(legacyhook.MHAScriptNames(), ", ") + `.
The script gets --command=…, --orig_master_host=…, --new_master_host=… and the others. With
--password-file it also gets the credentials, which other users on this host can see while it runs.`,
		Example: "  baton hook mha master_ip_failover_script /usr/local/bin/master_ip_failover",
		Args:    newHookArgsValidator(legacyhook.MHAScriptNames(), 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.runOtherToolScripts(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.ScriptCall, error) {
				if passwordFile != "" {
					password, err := config.ReadPasswordFile(passwordFile)
					if err != nil {
						return nil, err
					}
					m.Password = password.Reveal()
				}
				m.Conf = e.config
				m.IsReachable = acceptsTCPConnections
				return m.ScriptCalls(event, args[0], args[1]), nil
			})
		},
	}
	addHostsFlag(cmd, &hosts)
	cmd.Flags().StringVar(&m.SSHUser, "ssh-user", "root", "SSH user `name` to pass to the script")
	cmd.Flags().IntVar(&m.SSHPort, "ssh-port", 22, "SSH `port`: if the old primary's host accepts connections on it, the script gets stopssh, otherwise stop")
	cmd.Flags().StringToIntVar(&m.SSHPorts, "ssh-ports", nil, "SSH ports of single nodes, as `NODE=PORT`,…")
	cmd.Flags().StringToStringVar(&m.SSHHosts, "ssh-hosts", nil, "SSH host names of single nodes, as `NODE=HOST`,…")
	cmd.Flags().StringToStringVar(&m.SSHIPs, "ssh-ips", nil, "SSH addresses of single nodes, as `NODE=ADDRESS`,…")
	cmd.Flags().StringVar(&m.SSHOptions, "ssh-options", "", "SSH `options` to pass to the script")
	cmd.Flags().StringVar(&m.PIDFile, "pid-file", "", "the server's process ID `file`, to pass to shutdown_script")
	cmd.Flags().StringVar(&m.User, "user", "", "database `account` to pass to the script (default: none)")
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "`file` with the account's password")
	return cmd
}

// acceptsTCPConnections reports whether the address accepts TCP connections.
func acceptsTCPConnections(address string) bool {
	conn, err := net.DialTimeout("tcp", address, 2*time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func newKeepalivedHookCommand(e *Env) *cobra.Command {
	var k legacyhook.KeepalivedOptions
	keywords := []string{"notify", "notify_master", "notify_backup"}
	cmd := &cobra.Command{
		Use: "keepalived KEYWORD SCRIPT", Short: "Run a keepalived notify script",
		Annotations: Properties{Local: true}.Annotations(),
		Long: `KEYWORD is notify, notify_master or notify_backup. The new primary is MASTER, and the old
primary is BACKUP. notify gets INSTANCE or GROUP, the name, the state and the priority.`,
		Example: "  baton hook keepalived notify --instance VI_1 /etc/keepalived/notify.sh",
		Args:    newHookArgsValidator(keywords, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.runOtherToolScripts(cmd.Context(), nil, func(event legacyhook.Event) ([]legacyhook.ScriptCall, error) {
				return k.ScriptCalls(event, args[0], args[1]), nil
			})
		},
	}
	cmd.Flags().StringVar(&k.Instance, "instance", "", "`name` of the vrrp_instance")
	cmd.Flags().StringVar(&k.Group, "group", "", "`name` of the vrrp_sync_group, if the script belongs to one")
	cmd.Flags().StringVar(&k.Priority, "priority", "100", "priority `number` to pass to the script")
	return cmd
}

func newReplicationManagerHookCommand(e *Env) *cobra.Command {
	var hosts []string
	scripts := []string{"failover-pre-script", "failover-post-script"}
	cmd := &cobra.Command{
		Use: "replication-manager PARAMETER SCRIPT", Short: "Run a replication-manager script",
		Annotations: Properties{Local: true, DatabaseOnly: true}.Annotations(),
		Long: `PARAMETER is failover-pre-script or failover-post-script. The script gets the old and the new
host, both ports, two empty names (MaxScale's), and failover or switchover.`,
		Example: "  baton hook replication-manager failover-post-script /usr/local/bin/after",
		Args:    newHookArgsValidator(scripts, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.runOtherToolScripts(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.ScriptCall, error) {
				return legacyhook.ReplicationManagerScriptCalls(event, args[1]), nil
			})
		},
	}
	addHostsFlag(cmd, &hosts)
	return cmd
}

// newHookArgsValidator returns a validator for the arguments of a `baton hook` subcommand. The
// first argument must be one of names. Between 1 and maxCommands commands must follow.
func newHookArgsValidator(names []string, maxCommands int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < 2 || len(args) > maxCommands+1 || !slices.Contains(names, args[0]) {
			return UsageErrorf("%s needs one of %s, followed by the command to run; see `%s --help`", cmd.CommandPath(),
				strings.Join(names, ", "), cmd.CommandPath())
		}
		return nil
	}
}

// runOtherToolScripts reads the hook's event and runs the scripts for that event in order.
func (e *Env) runOtherToolScripts(ctx context.Context, hosts []string, buildCalls func(legacyhook.Event) ([]legacyhook.ScriptCall, error)) error {
	event, err := e.readHookEvent(hosts)
	if err != nil {
		return err
	}
	all, err := buildCalls(event)
	if err != nil {
		return err
	}
	var failed []error
	for _, c := range all {
		if err := e.runScript(ctx, c); err != nil {
			failed = append(failed, err)
			if c.AbortOnFailure {
				break
			}
		}
	}
	return errors.Join(failed...)
}

// hostPattern matches a valid host name or address. It is strict because the value becomes part of
// command lines.
var hostPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]*$`)

// readHookEvent reads the event from standard input and adds the servers from the configuration.
func (e *Env) readHookEvent(hosts []string) (legacyhook.Event, error) {
	c, err := e.loadConfig()
	if err != nil {
		return legacyhook.Event{}, err
	}
	event := legacyhook.Event{HookInput: legacyhook.HookInput{Cluster: c.Cluster, Node: c.Node, Phase: cluster.PhaseSteady}}
	if err := json.NewDecoder(io.LimitReader(e.in, 1<<20)).Decode(&event.HookInput); err != nil {
		return legacyhook.Event{}, UsageErrorf("read the hook event from standard input, such as {\"from\":\"db1\",\"to\":\"db2\"}: %w", err)
	}

	event.Cluster = c.Cluster

	hostNames := map[string]string{}
	for _, text := range hosts {
		node, host, _ := strings.Cut(text, "=")
		if _, ok := c.NodeByName(cluster.NodeName(node)); !ok || !hostPattern.MatchString(host) {
			return legacyhook.Event{}, UsageErrorf("--hosts %s: use NODE=HOST with a node from the configuration", text)
		}
		hostNames[node] = host
	}
	for _, n := range c.Nodes {
		if n.Role != cluster.DataRole {
			continue
		}
		s := legacyhook.Server{Node: n.Name, Host: string(n.Name), IP: n.Address, Port: c.ServerConfigOf(n.Name).Port}
		if host := hostNames[s.Host]; host != "" {
			s.Host = host
		}
		event.Servers = append(event.Servers, s)
	}
	for _, name := range []cluster.NodeName{event.From, event.To} {
		if _, ok := c.NodeByName(name); name != "" && !ok {
			return legacyhook.Event{}, UsageErrorf("%s is not a node in the configuration", name)
		}
	}
	return event, nil
}

// runScript runs a script. It sets HOME if that is missing, because many scripts look for their
// files there.
func (e *Env) runScript(ctx context.Context, c legacyhook.ScriptCall) error {
	run := exec.CommandContext(ctx, c.Args[0], c.Args[1:]...)
	run.Env = append(os.Environ(), c.Env...)
	if self, err := user.Current(); err == nil && os.Getenv("HOME") == "" {
		run.Env = append(run.Env, "HOME="+self.HomeDir, "USER="+self.Username)
	}
	if c.Background { // A background script outlives this process, so its output is discarded.
		run = &exec.Cmd{Path: run.Path, Args: run.Args, Env: run.Env, Err: run.Err}
		if err := run.Start(); err != nil {
			return fmt.Errorf("run %s: %w", c.Args[0], err)
		}
		return nil
	}

	run.Stdout, run.Stderr = e.Out, e.Err
	err := run.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && c.AllowedExitCode != 0 && exit.ExitCode() == c.AllowedExitCode {
		return nil
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", strings.Join(c.Args[:min(3, len(c.Args))], " "), err)
	}
	return nil
}
