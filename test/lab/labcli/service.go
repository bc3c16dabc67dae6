package labcli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

// serviceFlags holds the flags that describe a service lab.
type serviceFlags struct{ program, configFile, blockFile string }

func (s *serviceFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.program, "service", "",
		"run a `program` on the hosts lb1 and lb2 instead of database servers: "+lab.HAProxy+" or "+lab.Nginx)
	cmd.Flags().StringVar(&s.configFile, "service-config", "",
		"with --service: `file` with the program's configuration, in which {{.Node}}, {{.Address}}, {{.VIP}} and {{.Dir}} are replaced")
	cmd.Flags().StringVar(&s.blockFile, "service-block", "",
		"with --service: YAML `file` with the keys below service: in the agents' configuration")
}

// options returns the service that the flags describe, or nil for a database lab.
func (s *serviceFlags) options(cmd *cobra.Command) (*lab.ServiceOptions, error) {
	switch {
	case !cmd.Flags().Changed("service") && s.configFile+s.blockFile != "":
		return nil, cli.UsageErrorf("--service-config and --service-block need --service")
	case !cmd.Flags().Changed("service"):
		return nil, nil
	case cmd.Flags().Changed("flavor"):
		return nil, cli.UsageErrorf("--service cannot be combined with --flavor, because a service lab has no database server")
	}
	config, err := readOptionalFile("--service-config", s.configFile)
	if err != nil {
		return nil, err
	}
	block, err := readOptionalFile("--service-block", s.blockFile)
	return &lab.ServiceOptions{Program: s.program, Config: config, Block: block}, err
}

// readOptionalFile returns the contents of the file that a flag names, or "" if it names none.
func readOptionalFile(flag, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", cli.UsageErrorf("%s: %w", flag, err)
	}
	return string(b), nil
}

// runServiceClients runs HTTP clients for the given time, or until ctx is cancelled, and prints
// what they observed.
func runServiceClients(e *cli.Env, ctx context.Context, l *lab.Lab, length time.Duration) error {
	if e.IsTerminal && !e.IsJSONOutput() {
		fmt.Fprintf(e.Err, "sending requests to %s; press Ctrl-C to stop and show the results\n", l.ServiceAddresses()[0])
	}
	c := l.Requests.Start(ctx)
	select {
	case <-ctx.Done():
	case <-time.After(length):
	}
	v := l.Requests.Evaluate(c.Stop(), lab.WholeRun())
	if e.IsJSONOutput() {
		return e.PrintJSON(v)
	}
	w := cli.NewTable(e.Out)
	fmt.Fprintf(w, "answered requests\t%d\t%s\n", v.Answered, cli.StripControlChars(formatCounts(v.Nodes)))
	fmt.Fprintf(w, "longest outage\t%.1f ms\t\n", v.OutageMS)
	fmt.Fprintf(w, "split-brain requests\t%d\t\n", v.Overlapping)
	fmt.Fprintf(w, "failed requests\t%d\t\n", v.Failed)
	return flushTable(e, w, "")
}
