package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// proposal is what all commands take that change the cluster's settings.
type proposal struct {
	api.SettingsChangeRequest
	without []string
	timeout time.Duration
}

func (p *proposal) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&p.Why, "because", "", "`reason`, for the others and for `baton config history`")
	flags.BoolVar(&p.DryRun, "dry-run", false, "say what would change on which node, and change nothing")
	flags.StringSliceVar(&p.without, "without", nil, "`node` that is away; it takes the settings over when it comes back")
	flags.BoolVar(&p.HandOver, "hand-over", false, "move the role if the primary's agent cannot be replaced in place")
	flags.DurationVar(&p.timeout, "timeout", 3*time.Minute, "how long to wait until all nodes run with them")
}

// propose asks for new settings, and waits until they are in force.
func (e *Env) propose(ctx context.Context, c *api.Client, p proposal) error {
	for _, n := range p.without {
		p.Without = append(p.Without, cluster.NodeName(n))
	}
	plan, err := c.ChangeSettings(ctx, p.SettingsChangeRequest)
	var told *api.Error
	if errors.As(err, &told) && p.Text == "" {
		told.Message = lineOfNew.ReplaceAllString(told.Message, "") // of a text that the person does not see
	}
	if err != nil {
		return err
	}
	if p.DryRun {
		return e.answer(plan, func(b *strings.Builder) { printSettings(b, plan, "would become") })
	}
	if !e.JSON() {
		var b strings.Builder
		printSettings(&b, plan, "is")
		if err := e.say(b.String()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	if err := e.awaitSettings(ctx, c, plan); err != nil {
		return err
	}
	if e.JSON() {
		return e.PrintJSON(plan)
	}
	return e.say(fmt.Sprintf("version %d is in force\n", plan.Version))
}

// printSettings writes what settings change: once, and of a node what is different there.
func printSettings(b *strings.Builder, plan api.SettingsPlan, becomes string) {
	asked := slices.DeleteFunc(slices.Clone(plan.Nodes), func(n api.SettingsEffect) bool { return n.Skipped })
	if !slices.ContainsFunc(asked, func(n api.SettingsEffect) bool { return len(n.Changes) > 0 }) {
		fmt.Fprintf(b, "nothing changes: version %d is as you want it\n", plan.Version)
		return
	}
	fmt.Fprintf(b, "this %s version %d of the cluster's settings:\n", becomes, plan.Version)
	common := asked[0].Changes
	for _, n := range asked {
		common = slices.DeleteFunc(slices.Clone(common), func(c string) bool { return !slices.Contains(n.Changes, c) })
	}
	for _, c := range common {
		fmt.Fprintf(b, "  %s\n", Printable(c))
	}
	var restart, away []string
	moves := ""
	for _, n := range plan.Nodes {
		for _, c := range n.Changes {
			if !slices.Contains(common, c) {
				fmt.Fprintf(b, "  on %s: %s\n", n.Node, Printable(c))
			}
		}
		if len(n.Restart) > 0 {
			restart = append(restart, string(n.Node))
		}
		if n.Skipped {
			away = append(away, string(n.Node))
		}
		if n.SwitchoverReason != "" {
			moves = fmt.Sprintf("%s hands its role over before, which needs --hand-over: %s", n.Node, n.SwitchoverReason)
		}
	}
	if len(restart) == 0 {
		fmt.Fprintln(b, "on all nodes at once; nothing is restarted")
	} else {
		fmt.Fprintf(b, "the agents of %s are replaced in place for it, one after the other, the primary's last;\n%s\n",
			strings.Join(restart, ", "), cmp.Or(moves, "no role moves and no client notices"))
	}
	if len(away) > 0 {
		fmt.Fprintf(b, "%s was not asked, and takes them over when it comes back\n", strings.Join(away, ", "))
	}
}

// lookForSettings is how often it is asked who runs with new settings: each answer is read
// from the store.
const lookForSettings = 250 * time.Millisecond

// awaitSettings returns once all nodes that were asked run with a version. The daemon that is
// asked is replaced meanwhile, too.
func (e *Env) awaitSettings(ctx context.Context, c *api.Client, plan api.SettingsPlan) error {
	tick := time.NewTicker(lookForSettings)
	defer tick.Stop()
	behind := "nothing was heard of the nodes"
	for {
		now, err := c.Settings(ctx)
		var told *api.Error
		if err != nil && errors.As(err, &told) && told.Status < http.StatusInternalServerError {
			return err
		}
		if err == nil {
			var left []string
			for _, n := range now.Nodes {
				i := slices.IndexFunc(plan.Nodes, func(p api.SettingsEffect) bool { return p.Node == n.Node })
				if n.Version < plan.Version && (i < 0 || !plan.Nodes[i].Skipped) {
					left = append(left, string(n.Node))
				}
			}
			if len(left) == 0 {
				return nil
			}
			behind = strings.Join(left, ", ") + " still run with the old ones"
		}
		select {
		case <-ctx.Done():
			return fail(exitTimeout, "version %d is decided, and not in force everywhere yet: %s; see `baton status`", plan.Version, behind)
		case <-tick.C:
		}
	}
}

func newConfigSetCommand(e *Env) *cobra.Command {
	var p proposal
	cmd := &cobra.Command{
		Use: "set KEY=VALUE…", Short: "Change settings of the cluster on all nodes at once",
		Long: `Changes keys that belong to the cluster, on all nodes at once. Every node judges the
change against its own file and host first; if one refuses or does not answer, nothing
changes. What can change at run time does so at once; for the rest the agents are
replaced in place, one after the other. KEY is written as in ` + "`baton config show`" + `; an
empty VALUE gives it its default.`,
		Example: "  baton config set timing.lease=3s detection.failures=4 --because \"the new network\"\n  baton config set 'nodes[db2].prefer=5' --dry-run",
		Args:    cobra.ArbitraryArgs,
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, args []string) error {
			p.Set = map[string]string{}
			for _, arg := range args {
				key, value, said := strings.Cut(arg, "=")
				if !said {
					return Usage("%q has no value: write it as KEY=VALUE, such as timing.lease=3s", arg)
				}
				if _, twice := p.Set[key]; twice {
					return Usage("%s is given twice", key)
				}
				p.Set[key] = value
			}
			if len(args) == 0 {
				return Usage("say what to change, such as timing.lease=3s")
			}
			return e.propose(ctx, c, p)
		}),
	}
	p.register(cmd)
	return cmd
}

func newConfigUndoCommand(e *Env) *cobra.Command {
	var p proposal
	cmd := &cobra.Command{
		Use: "undo [VERSION]", Short: "Put earlier settings of the cluster back",
		Long: `Makes the settings of an earlier version the newest ones again, by default those of the
version before the newest. Version 0 is what the nodes' own files say.`,
		Example: "  baton config undo\n  baton config undo 4 --because \"the old network is back\"",
		Args:    takes(0, 1, "%s takes a version, got %d arguments"),
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, args []string) error {
			now, err := c.Settings(ctx)
			if err != nil {
				return err
			}
			back := now.Version - 1
			if len(args) > 0 {
				if _, err := fmt.Sscan(args[0], &back); err != nil || back < 0 {
					return Usage("%q is no version: `baton config history` lists them", args[0])
				}
			}
			if back < 0 {
				return fail(exitRefused, "there is nothing to undo: the nodes' files say all")
			}
			p.RollbackTo, p.Base, p.Why = &back, &now.Version, cmp.Or(p.Why, fmt.Sprintf("back to version %d", back))
			return e.propose(ctx, c, p)
		}),
	}
	p.register(cmd)
	return cmd
}

func newConfigHistoryCommand(e *Env) *cobra.Command {
	return &cobra.Command{
		Use: "history", Short: "Show who changed settings of the cluster, when and why",
		Long:    "Lists the versions of the cluster's settings, the newest first. `-o json` has their texts, too.",
		Example: "  baton config history",
		Args:    NoArgs,
		RunE: show(e, (*api.Client).SettingsVersions, func(b *strings.Builder, all []api.SettingsVersion) {
			if len(all) == 0 {
				fmt.Fprintln(b, "the cluster keeps no settings yet: the nodes' files say all")
				return
			}
			for _, v := range all {
				fmt.Fprintf(b, "version %d  %s  %s  %s\n", v.Version, timeline.Moment(v.At), OrDash(v.By), OrDash(v.Why))
				for _, c := range v.Changes {
					fmt.Fprintf(b, "    %s\n", Printable(c))
				}
			}
		}),
	}
}

func newConfigEditCommand(e *Env) *cobra.Command {
	var p proposal
	var file string
	cmd := &cobra.Command{
		Use: "edit", Short: "Edit the settings of the cluster, for all nodes at once",
		Long: `Opens the settings that belong to the cluster in your editor ($VISUAL or $EDITOR), and
changes them on all nodes at once when you have saved them; see ` + "`baton config set --help`" + `.
If something is wrong, the editor opens again with the reason on top. Leave without
saving, or save an empty file, to change nothing.

What belongs to one host (node, server, store, paths, commands) stays in its own file.
The first change takes over what this node's file says of the cluster; from then on the
files' lines about it do not count, and ` + "`baton config check`" + ` names them.`,
		Example: "  baton config edit\n  baton config edit --file new.yaml --because \"as reviewed\"\n  baton config edit --file - < new.yaml",
		Args:    NoArgs,
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, _ []string) error {
			if file == "" {
				return e.editSettings(ctx, c, p)
			}
			text, err := e.readText(file)
			if err != nil {
				return err
			}
			p.Text = text
			return e.propose(ctx, c, p)
		}),
	}
	p.register(cmd)
	cmd.Flags().StringVar(&file, "file", "", "`file` with the new settings, in place of an editor; - reads standard input")
	return cmd
}

func (e *Env) readText(file string) (string, error) {
	from := e.in
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", Usage("--file: %w", err)
		}
		defer f.Close()
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(from, 1<<20))
	if err != nil {
		return "", Usage("--file: %w", err)
	}
	if strings.TrimSpace(string(text)) == "" {
		return "", Usage("%s is empty; `baton config undo 0` has the nodes' files say all", file)
	}
	return string(text), nil
}

// remark begins the lines that are for the person who edits, and no part of the text.
const remark = "#: "

// editSettings has a person edit until it is right, or given up. What was written is never lost.
func (e *Env) editSettings(ctx context.Context, c *api.Client, p proposal) error {
	editor := strings.Fields(cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi"))
	now, err := c.Settings(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "baton-settings-")
	if err != nil {
		return err
	}
	file := filepath.Join(dir, "settings.yaml")
	p.Base = &now.Version
	text, why := now.Text, ""
	for {
		shown := remarks(now.Version, why) + text
		if err := os.WriteFile(file, []byte(shown), 0o600); err != nil {
			return err
		}
		run := exec.CommandContext(ctx, editor[0], append(editor[1:], file)...)
		run.Stdin, run.Stdout, run.Stderr = e.in, e.Out, e.Err
		if err := run.Run(); err != nil {
			return fail(exitFailed, "the editor %s: %w; nothing was changed, and the text is in %s", editor[0], err, file)
		}
		written, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		left := withoutRemarks(string(written))
		if string(written) == shown && why != "" {
			return fail(exitRefused, "nothing was changed; your text is in %s", file)
		}
		if left == now.Text || strings.TrimSpace(left) == "" {
			_ = os.RemoveAll(dir) // a temporary one
			return e.say("nothing was changed\n")
		}

		text, p.Text = left, left
		err = e.propose(ctx, c, p)
		var told *api.Error
		switch {
		case err == nil && p.DryRun:
			return e.say("your text is in " + file + "\n")
		case err == nil:
			_ = os.RemoveAll(dir)
			return nil
		case !errors.As(err, &told) || told.Status == http.StatusPreconditionFailed || !e.asks:
			return fail(e.codeOf(err), "%w\nyour text is in %s", err, file)
		}
		why = err.Error()
	}
}

// lineOfNew is how a finding names a line of the new text.
var lineOfNew = regexp.MustCompile(`new settings:(\d+): `)

// remarks stand above the text: why it was refused, and what it is.
func remarks(version int, why string) string {
	var b strings.Builder
	if why = strings.TrimSpace(why); why != "" {
		above := strings.Count(why, "\n") + 3 // where the text begins
		why = lineOfNew.ReplaceAllStringFunc(why, func(at string) string {
			line, _ := strconv.Atoi(lineOfNew.FindStringSubmatch(at)[1])
			return fmt.Sprintf("line %d: ", line+above)
		})
		for line := range strings.Lines(why) {
			b.WriteString(remark + strings.TrimRight(line, "\n") + "\n")
		}
		b.WriteString(remark + "\n" + remark + "Mend it and save, or leave without saving: your text is kept then.\n")
	} else {
		what := fmt.Sprintf("The settings that all nodes of the cluster have in common, version %d.", version)
		if version == 0 {
			what = "What the file of this node says of the cluster. Your change makes it count for all nodes."
		}
		b.WriteString(remark + what + "\n" + remark + "All keys: docs/reference/configuration.md. Lines that begin like this one are left out.\n")
	}
	return b.String()
}

func withoutRemarks(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, strings.TrimSpace(remark)) {
			b.WriteString(line)
		}
	}
	return b.String()
}
