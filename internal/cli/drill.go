package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// DrillOptions are the words of `baton drill`.
type DrillOptions struct {
	Config  *config.Config
	Daemon  *api.Client
	Cluster string
	Fault   string
	Lasts   time.Duration

	Address  string
	User     string
	Password config.Secret
	CA       string
	Write    string
	Health   string

	// Sure is asked before anything happens, with what will. An error calls it off.
	Sure func(what string) error
	Say  func(string)
}

// DrillReport is what a drill tells. As JSON it is the document that -o json shows.
type DrillReport interface {
	Text(timeline.Text) string
	HTML() ([]byte, error)
	Failed() bool // something is not as before
}

// Drill does a drill. If something was broken there is a report, whatever the error is.
type Drill func(context.Context, DrillOptions) (DrillReport, error)

func newDrillCommand(e *Env) *cobra.Command {
	var o DrillOptions
	var passwordFile, report string
	var yes bool
	cmd := &cobra.Command{
		Use: "drill", Short: "Try on a staging cluster what an outage does to your application",
		Long: `Breaks one thing, watches your application meanwhile, mends it, and reports what was out
for how long, which clients came back when, and what to set differently.

--connect is the address, name or proxy that your application connects to. Several
connections ask there whether the server takes writes, or run the statement of --write.
The password is read from --password-file or from $MYSQL_PWD. --health is a page of your
application that answers with an error while it is not well.

  --fault switchover   the role is handed over as planned (default)
          kill-server  the primary's server is killed, as by a crash
          hang-server  it hangs for --for
          hang-agent   the primary's agent hangs for --for, as if its host were gone
          cut-network  the primary's host loses every packet for --for, yours too
          none         nothing: you break something yourself within --for

All but the first and the last happen on the primary's host: run the command there. Only
a cluster with ` + "`drills: true`" + ` in its configuration is broken, and only while it is in
order. Whatever happens to this command, a process of its own mends what was broken.`,
		Example: `  baton drill --cluster shop --connect db.example:3306 --user shop --password-file shop.password
  baton drill --cluster shop --connect db.example:3306 --user shop --fault kill-server --report drill.html
  baton drill --cluster shop --health https://shop.example/health --yes -o json`,
		Args: NoArgs,
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, _ []string) (err error) {
			o.Daemon = c
			if o.Config, err = e.load(); err != nil {
				return err
			}
			if o.Password, err = drillPassword(passwordFile); err != nil {
				return Usage("%w", err)
			}
			return e.drill(ctx, o, report, yes)
		}),
	}

	flags := cmd.Flags()
	flags.StringVar(&o.Cluster, "cluster", "", "`name` of the cluster that you mean")
	flags.StringVar(&o.Fault, "fault", "switchover", "what happens")
	flags.DurationVar(&o.Lasts, "for", 20*time.Second, "how long something hangs or is cut off; at most 10m")
	flags.StringVar(&o.Address, "connect", "", "`host:port` that your application connects to")
	flags.StringVar(&o.User, "user", "", "`account` of your application")
	flags.StringVar(&passwordFile, "password-file", "", "`file` with its password, mode 0600 (default: $MYSQL_PWD)")
	flags.StringVar(&o.CA, "ca", "", "require TLS at --connect, with a certificate for that host from the CA in this `file`")
	flags.StringVar(&o.Write, "write", "", "`statement` to run there, instead of asking whether the server takes writes")
	flags.StringVar(&o.Health, "health", "", "`URL` of your application that says whether it is well")
	flags.StringVar(&report, "report", "", "write the report as a web page into `file`, too")
	flags.BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

func drillPassword(file string) (config.Secret, error) {
	if file == "" {
		return config.NewSecret(os.Getenv("MYSQL_PWD")), nil
	}
	return config.PasswordFrom(file)
}

// mostBroken is how long something may be broken on purpose.
const mostBroken = 10 * time.Minute

func (e *Env) drill(ctx context.Context, o DrillOptions, report string, yes bool) error {
	switch {
	case o.Cluster == "":
		return Usage("say which cluster you mean: --cluster %s", o.Config.Cluster)
	case o.Address == "" && o.Health == "":
		return Usage("say how your application gets to the database (--connect), or whether it is well (--health)")
	case o.Address != "" && o.User == "":
		return Usage("say as whom your application connects: --user")
	case o.Lasts < time.Second || o.Lasts > mostBroken:
		return Usage("--for %s: it takes from 1s to %s", o.Lasts, config.Short(mostBroken))
	}

	if o.Address == "" && (o.User != "" || o.Write != "") {
		e.warn("--user and --write have no effect without --connect")
	}

	page, err := openPage(report)
	if err != nil {
		return Usage("%w", err)
	}
	defer page.close()
	o.Say = func(line string) { fmt.Fprintln(e.Err, Printable(line)) }
	o.Sure = func(what string) error {
		fmt.Fprint(e.Err, what)
		return e.confirm(yes, "Begin?")
	}

	r, err := e.wiring.Drill(ctx, o)
	if r == nil {
		return err
	}
	err = errors.Join(err, page.write(r))
	if e.JSON() {
		err = errors.Join(err, e.PrintJSON(r))
	} else {
		err = errors.Join(err, e.say(r.Text(e.text())))
	}
	if err == nil && r.Failed() {
		err = fail(exitFailed, "not everything is as before; see the report, and `baton status`")
	}
	return err
}

// drillPage is the file of a report. It is opened before anything is broken, for it would be
// too late afterwards to find out that it cannot be written.
type drillPage struct{ file *os.File }

func openPage(name string) (drillPage, error) {
	if name == "" {
		return drillPage{}, nil
	}
	file, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o644)
	return drillPage{file}, err
}

func (p drillPage) write(r DrillReport) error {
	if p.file == nil {
		return nil
	}
	page, err := r.HTML()
	if err == nil {
		err = p.file.Truncate(0)
	}
	if err == nil {
		_, err = p.file.Write(page)
	}
	return err
}

// close leaves an older report as it was, and no empty one.
func (p drillPage) close() {
	if p.file == nil {
		return
	}
	if info, err := p.file.Stat(); err == nil && info.Size() == 0 {
		_ = os.Remove(p.file.Name())
	}
	_ = p.file.Close()
}
