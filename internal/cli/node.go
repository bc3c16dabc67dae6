package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newNodeCommand(e *Env) *cobra.Command {
	cmd := group("node", "Add nodes to the cluster, and remove them", newNodeAddCommand(e), newNodeRemoveCommand(e))
	cmd.Long = `Lists the nodes of the cluster, and those that are invited and have not joined yet.`
	cmd.Example = "  baton node\n  baton node add db4=10.0.0.14\n  baton node remove db4"
	cmd.RunE = show(e, (*api.Client).Nodes, func(b *strings.Builder, all []api.NodeInfo) {
		w := NewTable(b)
		fmt.Fprintln(w, "NODE\tROLE\tADDRESS\tSITE\tSTATE")
		for _, n := range all {
			state := string(n.State)
			if n.Expires != "" {
				state += ", until " + timeline.Moment(n.Expires)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", n.Name, n.Role, n.Address, OrDash(n.Site), state)
		}
		w.Flush() // into a Builder, which takes everything
	})
	return cmd
}

// newNode are the flags of node add.
type newNode struct {
	role, site, authority, lasts, file string
	prefer                             int
	never, dryRun                      bool
}

func newNodeAddCommand(e *Env) *cobra.Command {
	var n newNode
	cmd := &cobra.Command{
		Use: "add NAME=ADDRESS", Short: "Invite a new node into the cluster",
		Long: `Looks whether the node can be one of this cluster, makes its certificate, and prints one
command that is to be run on the new host. Nothing changes before that is done: the other
nodes learn of the new one when it joins, without an edit in their files.

The invitation is good for one host and for --lasts. It has a secret in it: whoever has it
gets the cluster's passwords. Nobody between the hosts can read them.

The certificate needs the key of the cluster's authority, ca/ca.key of ` + "`baton init`" + `. It is
looked for in ./baton-CLUSTER/ca and in the same place in your home directory;
--authority names another one. It is read here alone: with --server, on your own computer.

With --file everything that the host needs is written into a file for ` + "`baton join FILE`" + `.`,
		Example: `  baton node add db4=10.0.0.14
  baton node add w2=10.0.2.9 --role witness --site b
  baton node add db4=10.0.0.14 --authority /media/key/baton-shop/ca`,
		Args: takes(1, 1, "%s takes one node as NAME=ADDRESS, such as db4=10.0.0.14; got %d arguments"),
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, args []string) error { return e.addNode(ctx, c, args[0], n) }),
	}

	flags := cmd.Flags()
	flags.StringVar(&n.role, "role", string(cluster.DataRole), "data, or witness for a node without a server")
	flags.StringVar(&n.site, "site", "", "`site` that it is in")
	flags.IntVar(&n.prefer, "prefer", 0, "higher `number`s are preferred as primary")
	flags.BoolVar(&n.never, "never", false, "never make it the primary")
	flags.StringVar(&n.authority, "authority", "", "`directory` with ca.crt and ca.key of the cluster")
	flags.StringVar(&n.lasts, "lasts", "24h", "for how `long` the invitation is good, such as 2h or 7d")
	flags.StringVar(&n.file, "file", "", "write a `file` for the new host")
	flags.BoolVar(&n.dryRun, "dry-run", false, "only look whether it may be added, and what to know")
	return cmd
}

// parse reads NAME=ADDRESS[@SITE], as `baton init` has it.
func (n newNode) parse(arg string) (config.Node, error) {
	name, rest, ok := strings.Cut(arg, "=")
	address, site, _ := strings.Cut(rest, "@")
	if !ok || name == "" || address == "" {
		return config.Node{}, Usage("%q: write NAME=ADDRESS, such as db4=10.0.0.14", arg)
	}
	if site != "" && n.site != "" && site != n.site {
		return config.Node{}, Usage("%s is to be in site %s, and in site %s by --site", name, site, n.site)
	}
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return config.Node{}, Usage("%q is no IP address; write one, such as %s=10.0.0.14", address, name)
	}
	if n.role != string(cluster.DataRole) && n.role != string(cluster.WitnessRole) {
		return config.Node{}, Usage("--role %s: use data or witness", n.role)
	}
	return config.Node{Name: cluster.NodeName(name), Role: cluster.Role(n.role), Address: ip.Unmap(), Site: cmp.Or(n.site, site),
		Prefer: n.prefer, Never: n.never}, nil
}

func (e *Env) addNode(ctx context.Context, c *api.Client, arg string, n newNode) error {
	node, err := n.parse(arg)
	if err != nil {
		return err
	}
	lasts, err := days(n.lasts)
	if err != nil {
		return Usage("--lasts: %w", err)
	}
	if _, err := os.Lstat(n.file); n.file != "" && !errors.Is(err, fs.ErrNotExist) {
		return Usage("--file: %s is there already: choose another name", n.file)
	}
	asked := api.AddNodeRequest{Address: node.Address.String(), Role: node.Role, Site: node.Site, Prefer: node.Prefer,
		Never: node.Never, ValidFor: lasts.String(), DryRun: true}
	looked, err := c.AddNode(ctx, node.Name, asked)
	if err != nil {
		return err
	}
	if n.dryRun {
		return e.answer(looked, func(b *strings.Builder) {
			fmt.Fprintf(b, "%s may be added. To know:\n", node.Name)
			printNotes(b, looked.Notes)
		})
	}

	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	dir, err := authorityOf(st.Cluster, n.authority)
	if err != nil {
		return err
	}
	pair, err := e.wiring.Certify(dir, node)
	if err != nil {
		return Usage("--authority: %w", err)
	}
	asked.Cert, asked.Key, asked.File, asked.DryRun = string(pair.Cert), string(pair.Key), n.file != "", false
	made, err := c.AddNode(ctx, node.Name, asked)
	if err != nil {
		return err
	}
	takes := made.Invitation
	if n.file != "" {
		takes = filepath.Base(n.file)
		if err := writeSecret(n.file, made.File); err != nil {
			return err
		}
		made.File = nil
	}

	return e.answer(made, func(b *strings.Builder) {
		fmt.Fprintf(b, "%s may join %s until %s. ", node.Name, st.Cluster, timeline.Moment(made.Expires))
		if n.file != "" {
			fmt.Fprintf(b, "Copy %s to %s, and run there as root:\n\n", n.file, node.Address)
		} else {
			fmt.Fprintf(b, "Run on %s, as root:\n\n", node.Address)
		}
		fmt.Fprintf(b, "  baton join %s\n\nIt needs the packages that the other nodes have. To know:\n", takes)
		printNotes(b, made.Notes)
	})
}

func printNotes(b *strings.Builder, notes []string) {
	for _, n := range notes {
		fmt.Fprintf(b, "  - %s\n", Printable(n))
	}
}

// writeSecret makes a new file for its owner alone.
func writeSecret(file string, content []byte) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return Usage("--file: %w", err)
	}
	_, err = f.Write(append(content, '\n'))
	return errors.Join(err, f.Close())
}

// authorityOf finds the directory with the key of the cluster's authority.
func authorityOf(clusterName, given string) (string, error) {
	has := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "ca.key"))
		return err == nil
	}
	if given != "" {
		if info, err := os.Stat(given); err == nil && !info.IsDir() {
			given = filepath.Dir(given) // ca.key itself was named
		}
		if below := filepath.Join(given, "ca"); !has(given) && has(below) {
			return below, nil
		}
		return given, nil
	}
	made := filepath.Join("baton-"+clusterName, "ca")
	if has(made) {
		return made, nil
	}
	if home, err := os.UserHomeDir(); err == nil && has(filepath.Join(home, made)) {
		return filepath.Join(home, made), nil
	}
	return "", Usage("the key of the cluster's authority is not here: name the directory ca/ that `baton init` made, with --authority. (It was to be put away; without it a new node gets no certificate)")
}

func newNodeRemoveCommand(e *Env) *cobra.Command {
	var how api.RemoveNodeOptions
	var yes bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "remove NODE", Short: "Remove a node from the cluster for good",
		Long: `Takes a node out of everything that counts on it: those who acknowledge writes, the store,
the endpoints, and the settings of the other nodes, without an edit in their files. From
then on its certificate is refused. Its agent ends, if its host lives; the server stays as it
is, read-only. A host that is dead is removed in the same way.

The primary is refused: hand its role over first. A removal that would leave no majority, or
nobody to take over, needs --force. Interrupted, it is run again and goes on where it was.

An invitation that nobody has used is withdrawn.`,
		Example: "  baton node remove db4 --dry-run\n  baton node remove db4",
		Args:    takes(1, 1, "%s takes the name of one node, got %d arguments; `baton node` lists them"),
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, args []string) error {
			return e.removeNode(ctx, c, cluster.NodeName(args[0]), how, yes, timeout)
		}),
	}
	cmd.Flags().BoolVar(&how.Force, "force", false, "although something stands against it")
	cmd.Flags().BoolVar(&how.DryRun, "dry-run", false, "only say what it would mean")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "how long to wait until it is done")
	return cmd
}

func (e *Env) removeNode(ctx context.Context, c *api.Client, n cluster.NodeName, how api.RemoveNodeOptions, yes bool,
	timeout time.Duration) error {
	known, err := c.Nodes(ctx)
	if err != nil {
		return err
	}
	var names []string
	address := ""
	for _, o := range known {
		names = append(names, string(o.Name))
		if o.Name == n {
			address = o.Address
		}
	}
	if address == "" {
		return Usage("%q is no node of this cluster; there are %s", n, strings.Join(names, ", "))
	}
	plan, err := c.RemoveNode(ctx, n, api.RemoveNodeOptions{Force: how.Force, DryRun: true}, false)
	if err != nil {
		return err
	}
	if how.DryRun {
		return e.answer(plan, func(b *strings.Builder) {
			fmt.Fprintf(b, "Without %s:\n", n)
			printNotes(b, append(plan.Consequences, plan.Objections...))
		})
	}
	question := fmt.Sprintf("Remove %s (%s) for good? Then %s.", n, address, strings.Join(append(plan.Consequences, plan.Objections...), "; "))
	if err := e.confirm(yes, question); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	said := ""
	tell := func(text string) {
		if text != said && text != "" && !e.JSON() {
			fmt.Fprintln(e.Err, "  "+Printable(text))
		}
		said = text
		e.progress.set(step{text: text})
	}
	for again := false; ; again = true {
		state, err := c.RemoveNode(ctx, n, how, again)
		told, refused := errors.AsType[*api.Error](err)
		switch {
		case err == nil && state.Removed:
			return e.answer(state, func(b *strings.Builder) {
				fmt.Fprintf(b, "%s is no node of this cluster any more. On %s, what is left of Baton goes with:\n\n  apt-get purge baton\n\nIts server stays as it is, read-only.\n", n, address)
			})
		case err == nil:
			tell(state.WaitingFor)
		case refused && told.Status < 500 && !again, refused && told.Status < 500 && told.Status != 409:
			return err
		default:
			tell(err.Error()) // its agent is replaced in place, perhaps
		}
		select {
		case <-ctx.Done():
			return fail(exitTimeout, "%s is not removed yet (%s): run this again, it goes on where it was", n, Printable(said))
		case <-time.After(lookAgain * 4):
		}
	}
}
