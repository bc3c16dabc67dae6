package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/monitor/reasons"
)

// The exit codes of a Nagios plugin.
const (
	nagiosOK exitCode = iota
	nagiosWarning
	nagiosCritical
	nagiosUnknown
)

// nagiosTimeout is below the 10 s after which NRPE gives up by default.
const nagiosTimeout = 8 * time.Second

// runNagiosCheck prints the health and the root causes as a Nagios plugin does, and exits with its code.
func (e *Env) runNagiosCheck(cmd *cobra.Command, args []string) error {
	var st api.Status
	err := e.withAgentClient(func(ctx context.Context, c *api.Client, _ []string) (err error) {
		ctx, cancel := context.WithTimeout(ctx, nagiosTimeout)
		defer cancel()
		st, err = c.Status(ctx)
		return err
	})(cmd, args)
	if err != nil {
		return err
	}
	h := api.AssessHealth(st)
	code, text := nagiosCodeOf(h), healthHeadline(st.Cluster, h)
	for _, p := range h.RootCauses() {
		text += "\n" + problemText(p, st.At)
	}
	if err := e.printResult(st, func(b *strings.Builder) { b.WriteString(formatNagiosOutput(code, text)) }); err != nil {
		return err
	}
	return &exitError{code, errAlreadyReported}
}

// isNagiosCheck looks at the arguments too, because the parser stops at the first invalid flag.
func isNagiosCheck(cmd *cobra.Command, args []string) bool {
	flag := cmd.Flags().Lookup("nagios")
	return flag != nil && (flag.Value.String() == "true" || slices.Contains(args, "--nagios"))
}

// reportNagiosFailure turns every failure of the check itself into UNKNOWN. Nagios would read the
// exit code of a usage error as a critical state of the cluster.
func (e *Env) reportNagiosFailure(err error) error {
	switch {
	case errors.Is(err, errAlreadyReported):
		return err
	case e.IsJSONOutput() || e.printText(formatNagiosOutput(nagiosUnknown, StripControlChars(err.Error()))) != nil:
		return &exitError{nagiosUnknown, err}
	}
	return &exitError{nagiosUnknown, errAlreadyReported}
}

func formatNagiosOutput(code exitCode, text string) string {
	// Nagios reads the text after a | as performance data.
	return fmt.Sprintf("BATON %s - %s\n", [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[code], strings.ReplaceAll(text, "|", "/"))
}

func nagiosCodeOf(h api.Health) exitCode {
	switch {
	case h.State == api.Healthy:
		return nagiosOK
	case h.State == api.Degraded && h.Problems[0].Severity != reasons.Critical:
		return nagiosWarning
	}
	return nagiosCritical
}
