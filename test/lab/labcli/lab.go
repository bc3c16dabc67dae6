// Package labcli is what a person types after `baton lab`: it turns command lines into calls
// of package lab, and answers into tables, as package cli does for a cluster.
package labcli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// Main runs a command line of the lab, what comes after `baton lab`, and returns the exit
// code.
func Main(args []string, stdin, stdout, stderr *os.File) int {
	return cli.Run(newRoot, args, stdin, stdout, stderr)
}

// Commands are all commands of `baton lab`, for whoever writes about them.
func Commands() *cobra.Command { return newRoot(&cli.Env{Out: io.Discard, Err: io.Discard}) }

func newRoot(e *cli.Env) *cobra.Command {
	var o lab.Options
	root := &cobra.Command{
		Use: "baton-lab", Short: cli.LabSummary,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "baton lab"}, // as people call it
		Long: `Builds hosts from network namespaces, with a real MariaDB or MySQL server and
a real baton on each, drives real clients, and breaks things by name. Nothing leads
out of a lab, and ` + "`baton lab down`" + ` leaves nothing of it behind. It needs root, and
says which programs it lacks.`,
		Example: `  baton lab up
  baton lab client &
  baton lab fault crash
  baton lab heal
  baton lab down`,
	}

	root.PersistentFlags().StringVar(&o.Name, "name", "lab", "`name` of the lab: a-z and 0-9; several can be up")
	root.PersistentFlags().StringVar(&o.Dir, "dir", "", "`directory` of the lab (default: "+lab.BaseDir+"/NAME)")
	root.AddCommand(
		newUpCommand(e, &o), newStatusCommand(e, &o), newFaultCommand(e, &o), newHealCommand(e, &o),
		newClientCommand(e, &o), newBenchCommand(e, &o), newDemoCommand(e, &o), newDownCommand(e, &o),
		newServerCommand(&o), newEndpointsCommand(e, &o), newCentreCommand(), newRestartCommand(&o),
		newModeCommand(e, &o), newScenarioCommand(e, &o),
	)

	e.Prepare(root)
	return root
}

// onLab is a command that needs a lab which is up.
func onLab(o *lab.Options, do func(context.Context, *lab.Lab, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		l, err := lab.Open(*o)
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		return do(cmd.Context(), l, args)
	}
}

// finish writes what a table still holds, and what is said below it.
func finish(e *cli.Env, w *tabwriter.Writer, below string) error {
	err := w.Flush()
	if err == nil {
		_, err = io.WriteString(e.Out, below)
	}
	if err != nil {
		return fmt.Errorf("write the answer: %w", err)
	}
	return nil
}

// measuredOn says where and under what load something was measured.
func measuredOn(m lab.Machine) string {
	return fmt.Sprintf("%d cores, Linux %s, load average %s before and %s after\n", m.Cores, m.Kernel, m.LoadBefore,
		m.LoadAfter)
}

// shapeFlags are those that say what to build.
func shapeFlags(cmd *cobra.Command, o *lab.Options) {
	cmd.Flags().StringVar(&o.Profile, "profile", "", "short, fast, balanced or wan (default: fast, with --defaults balanced)")
	flavorFlag(cmd, o)
	cmd.Flags().BoolVar(&o.Witness, "witness", false, "two servers and a witness, w1")
	cmd.Flags().IntVar(&o.Servers, "servers", 0, "`number` of servers, 2 to 7 (default: 3, with a witness 2)")
	cmd.Flags().StringSliceVar(&o.Sites, "sites", nil,
		"the `site` of each node in order, the witness last, such as a,a,b,b,c")
	cmd.Flags().BoolVar(&o.ClientNet, "client-net", false,
		"the clients have a network of their own, which the nodes track")
	cmd.Flags().BoolVar(&o.Disks, "disks", false,
		"every server has a disk of its own, which faults can fill, stall and break")
	cmd.Flags().BoolVar(&o.Defaults, "defaults", false,
		"all settings as baton init and baton setup leave them, and clients with all privileges")
	cmd.Flags().BoolVar(&o.Hardened, "hardened", false,
		"the servers refuse plain text, and all connections to them use TLS with the lab's own CA")
	cmd.Flags().StringArrayVar(&o.Settings, "server-option", nil,
		"one more `line` of the servers' option files, such as sql_mode=ANSI_QUOTES; repeat it")
	cmd.Flags().BoolVar(&o.Readers, "readers", false,
		"with addresses for readers, 10.77.0.70 and fd77::70, which are on replicas")
	cmd.Flags().BoolVar(&o.VirtualMAC, "mac", false,
		"the virtual addresses have link-layer addresses that move with them, so that neighbours have nothing to learn")
	cmd.Flags().BoolVar(&o.Routed, "routed", false, "with a client, rc, behind a router, rt")
	cmd.Flags().StringSliceVar(&o.Endpoints, "endpoints", nil,
		"more `ways` to the primary: "+strings.Join(lab.EndpointNames(), ", ")+", or "+lab.AllEndpointsKeyword+
			"; `baton lab endpoints --help` says what they are")
	cmd.Flags().StringSliceVar(&o.Endpoints, "roads", nil, "as people may have --endpoints in scripts")
	if err := cmd.Flags().MarkHidden("roads"); err != nil {
		panic(err)
	}
	cmd.Flags().StringVar(&o.Store, "store", lab.StoreEmbedded,
		"embedded, or external: etcd on three hosts of its own, et1 to et3")
}

func flavorFlag(cmd *cobra.Command, o *lab.Options) {
	cmd.Flags().StringVar(&o.Flavor, "flavor", config.MariaDB, "`flavor` of the servers: mariadb or mysql")
}

func withFlag(cmd *cobra.Command, o *lab.Options) {
	cmd.Flags().StringVar(&o.Manager, "with", lab.ManagerBaton,
		"who moves the primary: "+strings.Join([]string{lab.ManagerBaton, lab.ManagerKeepalived, lab.ManagerNone}, ", "))
}

// progress is where a lab says what it does: not in the way of JSON.
func progress(e *cli.Env) io.Writer {
	if e.JSON() {
		return e.Err
	}
	return e.Out
}

func newUpCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "up", Short: "Build a lab and leave it running",
		Example: "  baton lab up\n  baton lab up --witness --profile balanced\n  baton lab up --routed\n  baton lab up --store external\n  baton lab up --endpoints dns,haproxy,nginx\n  baton lab up --flavor mysql --endpoints mysqlrouter\n  baton lab up --readers --mac\n  baton lab up --adopt\n  baton lab up --mode observe\n  baton lab up --flavor mysql",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := lab.Up(cmd.Context(), *o, progress(e))
			if errors.Is(err, lab.ErrInvalidOptions) {
				return cli.UsageErrorf("%w", err)
			}
			if err != nil {
				return err
			}
			if e.JSON() {
				return printLab(e, cmd.Context(), l)
			}
			node := l.DataNodes()[0]
			its := ""
			if l.Name != "lab" {
				its = " --name " + l.Name
			}
			fmt.Fprintf(e.Out, "\nthe lab is up in %[1]s. Try:\n"+
				"  baton lab status%[5]s\n  baton status --socket %[2]s --watch\n"+
				"  baton lab client%[5]s\n  baton lab fault crash%[5]s\n  baton lab heal%[5]s\n  ip netns exec baton-%[3]s-%[4]s bash\n  baton lab down%[5]s\n",
				l.Dir, l.ControlSocket(node), l.Name, node, its)
			return nil
		},
	}

	shapeFlags(cmd, o)
	withFlag(cmd, o)
	mode := cmd.Flags().String("mode", "active",
		"`mode` of the agents; observe: set replication up by hand first, and let Baton only watch; baton lab mode active then takes the cluster over")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		m, err := labMode(*mode)
		o.Observe = m == cluster.ModeObserve
		return err
	}

	cmd.Flags().BoolVar(&o.Adopt, "adopt", false,
		"set replication up by hand first, and let Baton take the running cluster over")
	return cmd
}

// labState is what `baton lab status` says.
type labState struct {
	Name   string            `json:"name"`
	Dir    string            `json:"dir"`
	With   string            `json:"with"`
	Steady bool              `json:"steady"`
	Wait   string            `json:"waiting_for,omitempty"`
	Hosts  []lab.HostState   `json:"hosts"`
	Broken []lab.ActiveFault `json:"broken"`
}

func printLab(e *cli.Env, ctx context.Context, l *lab.Lab) error {
	hosts, err := l.HostStates(ctx)
	if err != nil {
		return err
	}
	broken, err := l.Faults.Active()
	if err != nil {
		return err
	}
	s := labState{Name: l.Name, Dir: l.Dir, With: l.Manager, Hosts: hosts, Broken: broken}
	if err := l.CheckSteady(ctx); err != nil {
		s.Wait = err.Error()
	} else {
		s.Steady = true
	}

	if e.JSON() {
		return e.PrintJSON(s)
	}
	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "HOST\tADDRESS\tPOWER\tSERVER\tWRITABLE\tAGENT\tHOLDS")
	for _, h := range hosts {
		holds := slices.Clone(h.Addresses)
		for _, a := range h.Readers {
			holds = append(holds, a+" (readers)")
		}
		power, runs := "on", h.Server
		if h.Store != "" {
			runs = "etcd " + h.Store
		}
		if h.Namespace == "" {
			power = "off"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%v\t%s\t%s\n", h.Host, h.Address, power, cli.OrDash(runs), h.Writable,
			cli.OrDash(h.Agent), cli.OrDash(strings.Join(holds, " ")))
	}

	below := ""
	for _, b := range broken {
		below += fmt.Sprintf("broken: %s at %s\n", b.Fault, b.Target)
	}
	if !s.Steady {
		below += fmt.Sprintf("not steady: %s\n", cli.Printable(s.Wait))
	}
	return finish(e, w, below)
}

func newStatusCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the hosts of a lab and what is broken",
		Example: "  baton lab status\n  baton lab status -o json",
		Args:    cli.NoArgs,
		RunE: onLab(o, func(ctx context.Context, l *lab.Lab, _ []string) error {
			return printLab(e, ctx, l)
		}),
	}
}

func newFaultCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var list strings.Builder
	for _, f := range lab.AllFaults() {
		fmt.Fprintf(&list, "  %-16s %s\n", f.Name, f.Help)
	}
	return &cobra.Command{
		Use: "fault FAULT [NODE]", Short: "Break something; without a node, at the primary",
		Long:    "Breaks something in a lab, until `baton lab heal`. The faults:\n\n" + list.String(),
		Example: "  baton lab fault crash\n  baton lab fault partition db2\n  baton lab heal",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return cli.UsageErrorf("name a fault and, if you like, the node that it is to hit; `baton lab fault --help` lists the faults")
			}
			return nil
		},
		RunE: onLab(o, func(ctx context.Context, l *lab.Lab, args []string) error {
			f, err := lab.FaultByName(args[0])
			if err != nil {
				return cli.UsageErrorf("%w", err)
			}
			target := ""
			if len(args) == 2 {
				target = args[1]
			} else if target, err = l.Faults.DefaultTarget(ctx, f); err != nil {
				return err
			}

			if err := l.Faults.Validate(f, target); err != nil {
				return cli.UsageErrorf("%w", err)
			}
			if err := l.Faults.Inject(ctx, f, target); err != nil {
				return err
			}
			if e.JSON() {
				return e.PrintJSON(lab.ActiveFault{Fault: f.Name, Target: target})
			}
			fmt.Fprintf(e.Out, "%s at %s: %s\n", f.Name, target, f.Help)
			return nil
		}),
	}
}

func newHealCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use: "heal", Short: "End every fault",
		Example: "  baton lab heal\n  baton lab heal --wait",
		Args:    cli.NoArgs,
		RunE: onLab(o, func(ctx context.Context, l *lab.Lab, _ []string) error {
			healed, err := l.Faults.Heal(ctx)
			if err != nil {
				return err
			}
			if wait {
				if err := l.WaitSteady(ctx); err != nil {
					return err
				}
			}

			if e.JSON() {
				return e.PrintJSON(append([]lab.ActiveFault{}, healed...))
			}
			if len(healed) == 0 {
				fmt.Fprintln(e.Out, "nothing was broken")
			}
			for _, b := range healed {
				fmt.Fprintf(e.Out, "healed: %s at %s\n", b.Fault, b.Target)
			}
			return nil
		}),
	}

	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the cluster is steady again")
	return cmd
}

func newDownCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	return &cobra.Command{
		Use: "down", Short: "End everything that a lab has started, and remove it",
		Example: "  baton lab down\n  baton lab down --name other",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := lab.Open(*o)
			if errors.Is(err, lab.ErrNoLab) {
				fmt.Fprintf(e.Err, "baton: %v\n", err) // what was wanted is so
				return nil
			}
			if err != nil {
				return err
			}
			if err := l.Down(cmd.Context()); err != nil {
				return err
			}
			fmt.Fprintf(progress(e), "lab %s is gone: nothing of it is left\n", l.Name)
			return nil
		},
	}
}

func newClientCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var load load.Options
	var length time.Duration
	cmd := &cobra.Command{
		Use: "client", Short: "Write over the virtual addresses and judge what was acknowledged",
		Long: `Writes an increasing id from several clients until --for has passed or Ctrl-C,
then reports the longest time without an acknowledged write, every acknowledged
write that the primary lacks, and writes that two servers acknowledged in
overlapping time.`,
		Example: "  baton lab client --for 30s\n  baton lab client --workers 2 -o json",
		Args:    cli.NoArgs,
		RunE: onLab(o, func(ctx context.Context, l *lab.Lab, _ []string) error {
			if load.Workers < 1 || load.Pace <= 0 || length <= 0 {
				return cli.UsageErrorf("--workers, --pace and --for must be more than nothing")
			}
			if e.IsTerminal && !e.JSON() {
				fmt.Fprintf(e.Err, "writing to %s; Ctrl-C ends it and shows what came of it\n", l.WriterVIPs()[0])
			}
			// A person may switch there and back: a term of a second is one.
			v, err := l.Load.RunAndEvaluate(ctx, load, length, time.Second)
			if err != nil {
				return err
			}
			if e.JSON() {
				return e.PrintJSON(v)
			}
			return printVerdict(e, v)
		}),
	}

	cmd.Flags().IntVar(&load.Workers, "workers", 8, "clients that write")
	cmd.Flags().DurationVar(&load.Pace, "pace", 10*time.Millisecond, "each begins a write at most this often")
	cmd.Flags().DurationVar(&length, "for", math.MaxInt64, "how long (default: until Ctrl-C)")
	cmd.Flags().Lookup("for").DefValue = "0s" // not shown: the text says it
	return cmd
}
