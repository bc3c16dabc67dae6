package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/importer/legacyhook"
)

// newHookCommand is for hooks: of the configuration, as `baton import` writes them.
func newHookCommand(e *Env) *cobra.Command {
	cmd := group("hook", "In hooks: run a script as orchestrator, MHA, keepalived or replication-manager did",
		newOrchestratorHook(e), newMHAHook(e), newKeepalivedHook(e), newReplicationManagerHook(e))
	cmd.Long = `Stands in the command of a hook, and calls a script of another failover manager with the
arguments, placeholders and environment that it had there. ` + "`baton import`" + ` writes such hooks.

It reads what a hook of Baton gets on its standard input. To try a script:

  echo '{"phase":"steady","from":"db1","to":"db2"}' | baton hook mha report_script /usr/local/bin/report`
	return cmd
}

// callsHosts adds the flag for what scripts call the hosts.
func callsHosts(cmd *cobra.Command, hosts *[]string) {
	cmd.Flags().StringSliceVar(hosts, "hosts", nil,
		"what scripts call the hosts, as `NODE=HOST`,… (default: by the names of the nodes)")
}

func newOrchestratorHook(e *Env) *cobra.Command {
	var hosts []string
	var shell string
	cmd := &cobra.Command{
		Use: "orchestrator LIST COMMAND...", Short: "Run the commands of one of orchestrator's lists",
		Long: `LIST is one of ` + strings.Join(legacyhook.OrchestratorLists(), ", ") + `.
Placeholders such as {failedHost} and {successorHost} are replaced, and the environment has
ORC_FAILED_HOST, ORC_SUCCESSOR_HOST and all others. A command that ends with & is not waited for.`,
		Example: "  baton hook orchestrator PostFailoverProcesses 'logger {failedHost} failed, {successorHost} took over'",
		Args:    knows(legacyhook.OrchestratorLists(), 1000),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.callOld(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.Call, error) {
				host, err := os.Hostname()
				return legacyhook.Orchestrator(event, host, args[0], shell, args[1:]), err
			})
		},
	}
	callsHosts(cmd, &hosts)
	cmd.Flags().StringVar(&shell, "shell", "bash", "`program` that runs the commands, with -c")
	return cmd
}

func newMHAHook(e *Env) *cobra.Command {
	var hosts []string
	var m legacyhook.MHA
	var passwordFile string
	var sshPort int
	cmd := &cobra.Command{
		Use: "mha PARAMETER SCRIPT", Short: "Run a script of MHA's",
		Long: `PARAMETER is one of ` + strings.Join(legacyhook.MHAScripts(), ", ") + `.
The script gets --command=…, --orig_master_host=…, --new_master_host=… and the others. With
--password-file it gets the account, too, which others on this host can see while it runs.`,
		Example: "  baton hook mha master_ip_failover_script /usr/local/bin/master_ip_failover",
		Args:    knows(legacyhook.MHAScripts(), 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.callOld(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.Call, error) {
				if passwordFile != "" {
					password, err := config.PasswordFrom(passwordFile)
					if err != nil {
						return nil, err
					}
					m.Password = password.Reveal()
				}
				m.Conf = e.config
				m.Reachable = func(s legacyhook.Server) bool { return answers(netip.AddrPortFrom(s.IP, uint16(sshPort))) }
				return m.Calls(event, args[0], args[1]), nil
			})
		},
	}
	callsHosts(cmd, &hosts)
	cmd.Flags().StringVar(&m.SSHUser, "ssh-user", "root", "`name` that the script logs in to other hosts with")
	cmd.Flags().IntVar(&sshPort, "ssh-port", 22, "`port` of ssh: if the old primary's host answers there, the script hears stopssh, else stop")
	cmd.Flags().StringVar(&m.User, "user", "", "`account` that the script logs in to the servers with (default: none)")
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "`file` with its password")
	return cmd
}

// answers reports whether somebody accepts connections there.
func answers(at netip.AddrPort) bool {
	conn, err := net.DialTimeout("tcp", at.String(), 2*time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func newKeepalivedHook(e *Env) *cobra.Command {
	var k legacyhook.Keepalived
	keywords := []string{"notify", "notify_master", "notify_backup"}
	cmd := &cobra.Command{
		Use: "keepalived KEYWORD SCRIPT", Short: "Run a notify script of keepalived's",
		Long: `KEYWORD is notify, notify_master or notify_backup. The node that gets the role is MASTER, and
the one that loses it BACKUP. notify gets INSTANCE or GROUP, the name, the state and the priority.`,
		Example: "  baton hook keepalived notify --instance VI_1 /etc/keepalived/notify.sh",
		Args:    knows(keywords, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.callOld(cmd.Context(), nil, func(event legacyhook.Event) ([]legacyhook.Call, error) {
				return k.Calls(event, args[0], args[1]), nil
			})
		},
	}
	cmd.Flags().StringVar(&k.Instance, "instance", "", "`name` of the vrrp_instance")
	cmd.Flags().StringVar(&k.Group, "group", "", "`name` of the vrrp_sync_group, if it is one's")
	cmd.Flags().StringVar(&k.Priority, "priority", "100", "`number` that the script hears")
	return cmd
}

func newReplicationManagerHook(e *Env) *cobra.Command {
	var hosts []string
	scripts := []string{"failover-pre-script", "failover-post-script"}
	cmd := &cobra.Command{
		Use: "replication-manager PARAMETER SCRIPT", Short: "Run a script of replication-manager's",
		Long: `PARAMETER is failover-pre-script or failover-post-script. The script gets the old and the new
host, both ports, two empty names (MaxScale's), and failover or switchover.`,
		Example: "  baton hook replication-manager failover-post-script /usr/local/bin/after",
		Args:    knows(scripts, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.callOld(cmd.Context(), hosts, func(event legacyhook.Event) ([]legacyhook.Call, error) {
				return legacyhook.ReplicationManager(event, args[1]), nil
			})
		},
	}
	callsHosts(cmd, &hosts)
	return cmd
}

// knows wants one of some names, and then one to most commands.
func knows(names []string, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < 2 || len(args) > most+1 || !slices.Contains(names, args[0]) {
			return Usage("%s needs one of %s, and then what to run; see `%s --help`", cmd.CommandPath(),
				strings.Join(names, ", "), cmd.CommandPath())
		}
		return nil
	}
}

// callOld reads what the hook is told, and makes the calls one after the other.
func (e *Env) callOld(ctx context.Context, hosts []string, calls func(legacyhook.Event) ([]legacyhook.Call, error)) error {
	event, err := e.event(hosts)
	if err != nil {
		return err
	}
	all, err := calls(event)
	if err != nil {
		return err
	}
	var failed []error
	for _, c := range all {
		if err := e.start(ctx, c); err != nil {
			failed = append(failed, err)
			if c.Last {
				break
			}
		}
	}
	return errors.Join(failed...)
}

// hostShape is what a name or an address of a host is made of: it becomes part of command lines.
var hostShape = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]*$`)

// event is the moment, with the servers that the configuration names.
func (e *Env) event(hosts []string) (legacyhook.Event, error) {
	c, err := e.load()
	if err != nil {
		return legacyhook.Event{}, err
	}
	event := legacyhook.Event{Moment: legacyhook.Moment{Cluster: c.Cluster, Node: c.Node, Phase: cluster.PhaseSteady}}
	if err := json.NewDecoder(io.LimitReader(e.in, 1<<20)).Decode(&event.Moment); err != nil {
		return legacyhook.Event{}, Usage("read what a hook gets on its standard input, such as {\"from\":\"db1\",\"to\":\"db2\"}: %w", err)
	}

	event.Cluster = c.Cluster

	called := map[string]string{}
	for _, text := range hosts {
		node, host, _ := strings.Cut(text, "=")
		if _, ok := c.NodeNamed(cluster.NodeName(node)); !ok || !hostShape.MatchString(host) {
			return legacyhook.Event{}, Usage("--hosts %s: write NODE=HOST, with one of nodes:", text)
		}
		called[node] = host
	}
	for _, n := range c.Nodes {
		if n.Role != cluster.DataRole {
			continue
		}
		s := legacyhook.Server{Node: n.Name, Host: string(n.Name), IP: n.Address, Port: c.ServerOf(n.Name).Port}
		if host := called[s.Host]; host != "" {
			s.Host = host
		}
		event.Servers = append(event.Servers, s)
	}
	for _, name := range []cluster.NodeName{event.From, event.To} {
		if _, ok := c.NodeNamed(name); name != "" && !ok {
			return legacyhook.Event{}, Usage("%s is none of nodes:", name)
		}
	}
	return event, nil
}

// start runs a script, with the home directory that many look for their files in.
func (e *Env) start(ctx context.Context, c legacyhook.Call) error {
	run := exec.CommandContext(ctx, c.Args[0], c.Args[1:]...)
	run.Env = append(os.Environ(), c.Env...)
	if self, err := user.Current(); err == nil && os.Getenv("HOME") == "" {
		run.Env = append(run.Env, "HOME="+self.HomeDir, "USER="+self.Username)
	}
	if c.Background { // it goes on when this process has ended, and has nowhere to write to
		run = &exec.Cmd{Path: run.Path, Args: run.Args, Env: run.Env, Err: run.Err}
		if err := run.Start(); err != nil {
			return fmt.Errorf("run %s: %w", c.Args[0], err)
		}
		return nil
	}

	run.Stdout, run.Stderr = e.Out, e.Err
	err := run.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && c.Proceed != 0 && exit.ExitCode() == c.Proceed {
		return nil
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", strings.Join(c.Args[:min(3, len(c.Args))], " "), err)
	}
	return nil
}
