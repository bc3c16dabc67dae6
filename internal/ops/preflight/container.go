package preflight

import (
	"context"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// CheckContainerPrograms warns about the programs that Baton needs and that the server's container
// lacks. An agent must not call it at startup, because the engine may be waiting for the agent.
func CheckContainerPrograms(ctx context.Context, s config.Server) (found config.Findings) {
	if s.Container == "" {
		return nil
	}
	warn := func(problem, remedy string) {
		found = append(found, config.Finding{Key: "container " + s.Container.Name(), Severity: config.Warning, Problem: problem, Remedy: remedy})
	}
	missing, err := s.Container.FindMissingPrograms(ctx, realtime.StartAtNormalPriority, s.Binlog)
	if err != nil {
		warn(errorAsOneLine(err), "run this as root, start the container engine, or correct server.container")
		return found
	}
	if len(missing) > 0 {
		warn("it lacks "+s.Binlog+", so Baton cannot report or rewind errant transactions, and a crashed primary may need a reclone",
			"mount that program into the container, or add it to the image (docs/start/containers.md#mysqlbinlog)")
	}
	if s.Flavor == flavor.MariaDB {
		if _, err := datadir.FindBackupTool(ctx, s.Container, realtime.StartAtNormalPriority); err != nil {
			warn("a reclone would be refused: "+errorAsOneLine(err), "")
		}
	}
	return found
}
