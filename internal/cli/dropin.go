package cli

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// dropInReason is the --why text of the switchover that Baton's systemd drop-in requests before a
// database server stops.
const dropInReason = "the database server is being stopped"

// stoppingUnitPID returns the main process of the unit whose drop-in runs this command, or 0 if the
// command is not the drop-in's switchover.
func stoppingUnitPID(cmd *cobra.Command) int {
	if why := cmd.Flag("why"); why == nil || why.Value.String() != dropInReason || cmd.Name() != "switchover" {
		return 0
	}
	pid, _ := strconv.Atoi(os.Getenv("MAINPID")) // systemd sets MAINPID for ExecStop commands.
	return pid
}

// skipSwitchoverForOtherUnits makes the switchover that the systemd drop-in requests do nothing
// unless the unit that is being stopped runs this cluster's server. The check is here and not in
// the drop-in, because earlier versions have copied the drop-in to other units.
func (e *Env) skipSwitchoverForOtherUnits(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		mainPID := stoppingUnitPID(cmd)
		if mainPID == 0 {
			return run(cmd, args)
		}
		c, err := e.loadConfig()
		if err != nil {
			return err
		}
		switch own, err := e.wiring.StopsServer(cmd.Context(), c, mainPID); {
		case err != nil:
			return exitErrorf(exitFailed, "no switchover: cannot determine whether this unit runs the server of cluster %s: %w", c.Cluster, err)
		case !own:
			fmt.Fprintf(e.Err, "no switchover: this unit does not run the server of cluster %s\n", c.Cluster)
			return nil
		}
		return withWriteThrottling(cmd, func() error { return run(cmd, args) })
	}
	return cmd
}

// withWriteThrottling runs a switchover with --slow-writers, because the alternative for a server
// that stops is a failover. An agent of an earlier version rejects the option, so the request is
// then repeated without it.
func withWriteThrottling(cmd *cobra.Command, run func() error) error {
	option := cmd.Flag("slow-writers").Value
	if err := option.Set("true"); err != nil {
		return err
	}
	if err := run(); err == nil || !strings.Contains(err.Error(), `unknown field "slow_writers"`) {
		return err
	}
	if err := option.Set("false"); err != nil {
		return err
	}
	return run()
}
