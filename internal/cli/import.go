package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/importer"
)

func newImportCommand(e *Env) *cobra.Command {
	var n newCluster
	var from, out string
	cmd := &cobra.Command{
		Use:   "import FILE...",
		Short: "Make a configuration of that of orchestrator, MHA, keepalived, replication-manager or mysync",
		Long: `Reads the files of another failover manager and writes what they say as Baton's
configuration, with mode: observe. Of every setting it tells what became of it, and
why Baton has no equal. Give all files of one cluster: app1.cnf with
masterha_default.cnf, config.toml with those of cluster.d, keepalived.conf of every
host, and those of several tools where they work together.

What no file knows is listed all at once, and FILL-IN stands in its place: say it with
the flags, which are those of ` + "`baton init`" + `, and count more than the files.

Nothing is overwritten. With --out, passwords are written into files beside it, which
only their owner may read; otherwise nowhere. docs/migration.md tells how to go on.`,
		Example: `  baton import /etc/mha/app1.cnf /etc/masterha_default.cnf --out shop.yaml
  baton import orchestrator.conf.json keepalived.conf --cluster shop \
    --data db1=10.77.0.11 --data db2=10.77.0.12 --witness w1=10.77.0.20`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return Usage("%s needs the files of the other tool, such as /etc/orchestrator.conf.json", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			o, err := n.options()
			if err != nil {
				return err
			}
			o.Unit = n.unit
			made, err := importer.Read(importer.Options{Known: o, UnitOf: unitOf, From: from, Files: args})
			if err != nil {
				return Usage("%w", err)
			}
			return e.imported(made, out)
		},
	}

	cmd.Flags().StringVar(&from, "from", "", "`tool` that the files are of (default: by their contents): "+
		strings.Join(importer.Tools(), ", "))
	cmd.Flags().StringVar(&out, "out", "", "`file` to write (default: standard output)")
	cmd.Flags().StringVar(&n.profile, "profile", string(config.Balanced), "fast, balanced or wan")
	cmd.Flags().StringVar(&n.mode, "mode", string(cluster.ModeObserve), "active, or observe to watch and do nothing")
	cmd.Flags().StringVar(&n.flavor, "flavor", "", "`flavor` of the servers: mariadb or mysql")
	n.register(cmd)
	return cmd
}

// imported shows what became of the old files. The configuration is on standard output, or in
// the file out; the list is then there, and else beside it on standard error.
func (e *Env) imported(made importer.Import, out string) error {
	var files []string
	if out != "" {
		var err error
		if files, err = writeImport(made, out); err != nil {
			return err
		}
	}

	missing := made.Missing
	if missing == nil {
		missing = config.Findings{}
	}
	switch {
	case e.JSON():
		document := struct {
			Files         []string           `json:"files,omitempty"`
			Configuration string             `json:"configuration,omitempty"`
			Settings      []importer.Setting `json:"settings"`
			Missing       config.Findings    `json:"missing"`
		}{Files: files, Settings: made.Settings, Missing: missing}
		if out == "" {
			document.Configuration = string(made.Text)
		}
		if err := e.PrintJSON(document); err != nil {
			return err
		}
	case out == "":
		if err := e.say(string(made.Text)); err != nil {
			return err
		}
		fmt.Fprint(e.Err, "\n"+fates(made.Settings))
	default:
		if err := e.say(fates(made.Settings) + "\nWrote " + strings.Join(files, ", ") + ".\n"); err != nil {
			return err
		}
	}

	if len(missing) == 0 {
		return nil
	}
	if !e.JSON() {
		fmt.Fprintln(e.Err)
		e.printFindings(e.Err, missing)
	}
	return Usage("the configuration is not complete: %s", count(len(missing), "error"))
}

// fates lists the old settings, those first that somebody has to think about.
func fates(settings []importer.Setting) string {
	var b strings.Builder
	for _, group := range []struct {
		fate  importer.Fate
		title string
	}{
		{importer.Unknown, "Not known to baton import"},
		{importer.NoEqual, "Without an equal, or for you to decide"},
		{importer.Taken, "Taken over"},
		{importer.ByItself, "Not needed"},
	} {
		title := "\n" + group.title + ":\n"
		for _, s := range settings {
			if s.Became != group.fate {
				continue
			}
			b.WriteString(title)
			title = ""
			where := filepath.Base(s.File)
			if s.Line > 0 {
				where += fmt.Sprintf(":%d", s.Line)
			}
			fmt.Fprintf(&b, "  %s: %s", where, Printable(s.Name))
			if s.Key != "" {
				fmt.Fprintf(&b, " -> %s", Printable(s.Key))
			}
			if s.Why != "" {
				fmt.Fprintf(&b, ": %s", Printable(s.Why))
			}
			b.WriteString("\n")
		}
	}
	return strings.TrimPrefix(b.String(), "\n")
}

// writeImport writes the configuration and the passwords beside it. Scripts may have passwords
// among their arguments, so that all of it is for its owner alone. It overwrites nothing.
func writeImport(made importer.Import, out string) (files []string, err error) {
	contents := map[string]string{out: string(made.Text)}
	files = []string{out}
	for _, name := range slices.Sorted(maps.Keys(made.Secrets)) {
		path := filepath.Join(filepath.Dir(out), name)
		contents[path] = made.Secrets[name].Reveal() + "\n"
		files = append(files, path)
	}

	var taken []error
	for _, path := range files {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			taken = append(taken, Usage("%s is there already and would be overwritten: choose another --out, or move it away", path))
		}
	}
	if err := errors.Join(taken...); err != nil {
		return nil, err
	}
	for _, path := range files {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return nil, fail(exitFailed, "write %s: %w", path, errors.Unwrap(err))
		}
		_, err = f.WriteString(contents[path])
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fail(exitFailed, "write %s: %w", path, err)
		}
	}
	return files, nil
}
