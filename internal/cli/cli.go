// Package cli answers what a person types: it turns command lines into calls
// of the daemon's API and of the configuration, and answers into tables.
//
// It never touches a database, a host's network or the store by itself; what
// changes a cluster goes through the daemon as a request. The rule that must
// not be broken: every command has a -o json whose form is kept, and ends with
// one of the exit codes in exit.go.
package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Main runs a command line of baton and returns the exit code.
func Main(args []string, stdin, stdout, stderr *os.File, w Wiring) int {
	commands := func(e *Env) *cobra.Command {
		e.wiring = w
		return newRoot(e)
	}
	return Run(commands, labFirst(args), stdin, stdout, stderr)
}

// Run runs a command line of a program that has these commands, and returns the exit code.
func Run(commands func(*Env) *cobra.Command, args []string, stdin, stdout, stderr *os.File) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	e := &Env{
		in: stdin, Out: stdout, Err: stderr,
		asks:     term.IsTerminal(int(stdin.Fd())) && term.IsTerminal(int(stderr.Fd())),
		Screen:   term.IsTerminal(int(stdout.Fd())) && os.Getenv("TERM") != "dumb",
		noColor:  os.Getenv("NO_COLOR") != "",
		utf8:     utf8Locale(os.Getenv),
		width:    func() int { return columnsOf(stdout) },
		barWidth: func() int { return barWidthOf(stderr) },
	}
	return run(ctx, commands(e), args, e)
}

// columnsOf returns the width of a terminal; 0 if it is not known.
func columnsOf(f *os.File) int {
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// Env is the world around one command line.
type Env struct {
	in       io.Reader
	Out, Err io.Writer
	asks     bool       // a person can be asked
	Screen   bool       // Out is a terminal
	noColor  bool       // https://no-color.org
	utf8     bool       // the terminal shows more than ASCII
	width    func() int // columns; 0: not known
	barWidth func() int // columns of Err; 0: it cannot show a progress bar
	progress *progress  // nil unless the command shows its progress
	wiring   Wiring

	// What every command takes.
	output string // table or json
	config string
	socket string
	remote remote

	started bool // the command line was understood
}

func utf8Locale(getenv func(string) string) bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} { // the first that is set counts (locale(7))
		if v := getenv(name); v != "" {
			v = strings.ToLower(v)
			return strings.Contains(v, "utf-8") || strings.Contains(v, "utf8")
		}
	}
	return false
}

func run(ctx context.Context, root *cobra.Command, args []string, e *Env) int {
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	return e.finish(err)
}

func newRoot(e *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "baton",
		Short: "Moves the write role of a MySQL or MariaDB cluster, and leads clients there",
		Long: `Baton keeps one primary in a cluster of MySQL or MariaDB servers, replaces it
within a second when it dies, and moves the addresses that clients connect to.

Run ` + "`baton run`" + ` on every node. All other commands speak to the daemon on this
host through its unix socket; any node will do. With --server they ask one over the
network; commands that act on this host, such as setup and clean, refuse that flag.`,
		Example: `  baton status
  baton switchover --to db2
  baton history 7`,
	}

	root.AddCommand(
		newStatusCommand(e), newExplainCommand(e), newDoctorCommand(e), newDrillCommand(e),
		e.onlyForOwnServer(newSwitchoverCommand(e)), newFailoverCommand(e),
		newPauseCommand(e), newResumeCommand(e), newRestartCommand(e), newMaintenanceCommand(e), newRejoinCommand(e),
		newHistoryCommand(e), newLostCommand(e), newConnsCommand(e), newExportCommand(e), newStoreCommand(e), newInitCommand(e),
		newImportCommand(e), newHookCommand(e),
		newSetupCommand(e), newNodeCommand(e), newJoinCommand(e), newConfigCommand(e), newCheckCommand(e), newVersionCommand(e),
		newExitCodesTopic(e), newNotifyCommand(e), newRunCommand(e), newCleanCommand(e), newLabCommand(),
		newTokenCommand(e), newActionsCommand(e), newPlannedCommand(e), newAdviseCommand(e),
	)

	e.Prepare(root)
	return root
}

// Prepare gives a program's first command, which has all others already, what is the same
// in every program: flags, and how mistakes are answered.
func (e *Env) Prepare(root *cobra.Command) {
	root.Version = Version()
	root.SetVersionTemplate(thisBuild().String() + "\n")
	root.SilenceUsage, root.SilenceErrors, root.SuggestionsMinimumDistance = true, true, 2
	root.Args = NoArgs
	root.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	root.SetIn(e.in)
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	root.CompletionOptions.HiddenDefaultCmd = true

	flags := root.PersistentFlags()
	flags.StringVarP(&e.output, "output", "o", "table", "output format: table or json")
	flags.StringVar(&e.config, "config", "/etc/baton/baton.yaml", "configuration `file`")
	flags.StringVar(&e.socket, "socket", "", "unix `socket` of the daemon (default: where the configuration puts it)")
	e.remote.register(flags)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError(cmd, err) })
	e.watchStart(root)
}

// alsoFormat is the annotation of a command that has one more output format.
const alsoFormat = "format"

// watchStart makes every command check what all of them take, and note that
// the line was understood: what goes wrong from then on is no usage error.
func (e *Env) watchStart(cmd *cobra.Command) {
	if inner := cmd.RunE; inner != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(append(strings.Fields(cmd.Annotations[alsoFormat]), "table", "json"), e.output) {
				return Usage("-o %s is no output format; use %s or json", e.output, cmp.Or(cmd.Annotations[alsoFormat], "table"))
			}
			if err := e.resolveTarget(cmd); err != nil {
				return err
			}
			e.started = true
			defer e.showProgress(cmd)()
			return inner(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		e.watchStart(sub)
	}
}

// group is a command that only has others.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: NoArgs, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(commands...)
	return cmd
}

// takes wants so many arguments. The message gets the command's path and how many there are.
func takes(least, most int, format string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return Usage(format, cmd.CommandPath(), len(args))
		}
		return nil
	}
}

// NoArgs refuses arguments, and guesses which command was meant.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		mend := "see `" + cmd.CommandPath() + " --help`"
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			mend = "did you mean " + strings.Join(near, " or ") + "?"
		}
		return Usage("%s has no command %q; %s", cmd.CommandPath(), args[0], mend)
	}
	return Usage("%s takes no argument, got %q; see `%s --help`", cmd.CommandPath(), args[0], cmd.CommandPath())
}

func usageError(cmd *cobra.Command, err error) error {
	return Usage("%w; see `%s --help`", err, cmd.CommandPath())
}

// interrupted reports whether a person pressed Ctrl-C or something asked the
// process to end.
func interrupted(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// Commands are all commands of this program, for whoever writes about them.
func Commands() *cobra.Command { return newRoot(&Env{Out: io.Discard, Err: io.Discard}) }

// Wiring is what commands need of packages that this one may not see: a
// command line that cannot reach a database cannot harm one. cmd/baton hands all of it over.
type Wiring struct {
	// Run runs this host's daemon until ctx ends.
	Run func(ctx context.Context, c *config.Config) error
	// Check looks at the host and at the servers that a configuration names,
	// and changes nothing. It includes Config.CheckFiles.
	Check func(context.Context, *config.Config) config.Findings
	// CheckStart is the part of Check that keeps a daemon from starting on this
	// host. A server that is down does not.
	CheckStart func(context.Context, *config.Config) config.Findings
	// Issue makes a cluster's own certificate authority and its certificates.
	Issue func(cluster string, nodes []config.Node) (generate.Certificates, error)
	// AccountsSQL returns the statements that make Baton's accounts on the
	// primary, each with the least privileges that do.
	AccountsSQL func(generate.Accounts) (string, error)
	// Setup makes this host a node of a cluster.
	Setup Setup
	// StopsServer reports whether the systemd unit with that main process runs this node's server.
	StopsServer func(ctx context.Context, c *config.Config, mainPID int) (bool, error)
	// Join has this host let into a cluster that runs.
	Join Join
	// Certify makes the certificate of a new node with the authority in a directory.
	Certify func(dir string, n config.Node) (generate.Pair, error)
	// Notify tells a test to a target of notify.targets, or to all.
	Notify func(ctx context.Context, c *config.Config, only string) ([]Told, error)
	// Drill breaks something on purpose, and reports what that did to an application.
	Drill Drill
	// Clean removes what a dead daemon left on this host. Where one runs it fails with
	// what StillRuns returns.
	Clean func(context.Context, Cleaning) (Cleaned, error)
}
