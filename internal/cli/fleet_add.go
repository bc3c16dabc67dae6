package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/fleet"
)

func newFleetAddCommand(e *Env, flags *fleetFlags) *cobra.Command {
	return &cobra.Command{
		Use: "add ADDRESS", Short: "Add a cluster to the fleet file",
		Long: `Asks the agent at ADDRESS for the name of its cluster and the addresses of the other
agents, and writes them to the fleet file with the labels of --label. It copies the
certificate of --ca into the directory ca next to the fleet file, and records the path of
--token-file. Run it again after you have added or removed nodes.`,
		Example: "  baton fleet add 10.0.0.11:7482 --ca shop-ca.crt --token-file /etc/baton/fleet.token --label tier=gold",
		Args:    argCountValidator(1, 1, "%s takes the address of one agent, such as 10.0.0.11:7482, got %d arguments"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range []string{"sockets", "etcd", "cluster", "site", "host"} {
				if cmd.Flags().Changed(name) {
					return UsageErrorf("`%s` does not take --%s", cmd.CommandPath(), name)
				}
			}
			labels, err := fleet.ParseLabels(flags.labels)
			if err != nil {
				return UsageErrorf("%w", err)
			}
			added, err := fleet.AddCluster(cmd.Context(), flags.fileName(),
				fleet.AddOptions{Agent: args[0], Credentials: flags.credentials(), Labels: labels, Timeout: flags.agentTimeout})
			if errors.Is(err, fleet.ErrNameInUse) {
				return exitErrorf(exitRefused, "%w", err)
			} else if err != nil {
				return wrapFleetInputError(err)
			}
			return e.printResult(added, func(b *strings.Builder) {
				action := "added to"
				if added.Updated {
					action = "updated in"
				}
				fmt.Fprintf(b, "%s was %s %s, with the agents %s\n", added.Name, action, flags.fileName(), strings.Join(added.Agents, ", "))
			})
		},
	}
}
