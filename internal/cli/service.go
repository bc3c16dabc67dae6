package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
)

// refuseIfServiceCluster returns an error if the command is only for databases and the cluster is a service.
func (e *Env) refuseIfServiceCluster(cmd *cobra.Command) error {
	p, refused := propertiesOf(cmd), cmd.CommandPath()
	if i := slices.IndexFunc(p.DatabaseOnlyFlags, func(flag string) bool { return cmd.Flag(flag).Value.String() == "true" }); i >= 0 {
		refused += " --" + p.DatabaseOnlyFlags[i]
	} else if !p.DatabaseOnly {
		return nil
	}
	if name, isService := e.findServiceCluster(cmd); isService {
		return api.DatabaseOnlyError("`"+refused+"`", name)
	}
	return nil
}

// findServiceCluster returns the name of the cluster that a command acts on, and whether it is a
// service cluster. On an error, isService is false; the command then runs and reports the error
// itself.
func (e *Env) findServiceCluster(cmd *cobra.Command) (name string, isService bool) {
	if isLocalCommand(cmd) || e.socket == "" && e.remote.server == "" {
		if c, _ := config.Load(e.config); c != nil {
			return c.Cluster, c.IsService()
		}
	}
	if isLocalCommand(cmd) {
		return "", false
	}
	c, err := e.agentClient()
	if err != nil {
		return "", false
	}
	defer c.Close()
	st, err := c.Status(cmd.Context())
	return st.Cluster, err == nil && st.Service
}

// printServiceTable prints the nodes of a service cluster.
func printServiceTable(b *strings.Builder, st api.Status) {
	printNodes(b, st, []nodeColumn{reportedColumn(st, "SERVICE", api.NodeStatus.ListeningText),
		reportedColumn(st, "CHECKS", healthChecksText), reportedColumn(st, "VIPS", addressesText)})
}

// maxCheckDetail is the maximum length, in characters, of a health check's message in the table of
// nodes. The full message appears in the node's conditions (its list of problems).
const maxCheckDetail = 40

// healthChecksText returns the number of passing checks if all pass, and otherwise the worst result.
func healthChecksText(r api.NodeStatus) string {
	others := r.ChecksNotPassing()
	switch {
	case len(r.Checks) == 0:
		return ""
	case len(others) == 0:
		return fmt.Sprintf("%d of %d", len(r.Checks), len(r.Checks))
	}
	worst := slices.MaxFunc(others, func(a, b api.CheckStatus) int { return cmp.Compare(a.Failures, b.Failures) })
	if detail := []rune(worst.Detail); len(detail) > maxCheckDetail {
		worst.Detail = string(detail[:maxCheckDetail]) + "..."
	}
	if len(others) > 1 {
		return fmt.Sprintf("%s and %d more", worst, len(others)-1)
	}
	return worst.String()
}
