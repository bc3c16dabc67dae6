package reclone

import (
	"context"
	"errors"
	"strings"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// readLayout returns where this host's server keeps its files. It asks the server, or else reads the
// option files. If both fail, it returns the default layout, so that a broken server can still be
// replaced. A wrong layout then makes the server's start or checkStartedCopy fail.
func (c *Cloner) readLayout(ctx context.Context, place datadir.Dir) datadir.Layout {
	query, cancel := context.WithTimeout(ctx, hostCheckTimeout/4)
	defer cancel()
	layout, err := c.Database.ReadFileLayout(query)
	if err != nil {
		var program []string
		if program, err = c.serverProgram(ctx); err == nil {
			layout, err = place.ReadLayoutFromOptions(ctx, program, c.Server().Container.Starter(ctx, realtime.StartAtNormalPriority))
		}
	}
	if err != nil {
		c.Log.Warn("failed to locate the server's logs; assuming that they are in the data directory", "err", err)
	}
	return layout
}

// checkStartedCopy returns an error if the server, which has just started with the copy, claims data
// that it does not have. The donor's check of its tables is not enough: a client can create a table
// during the copy, and an agent of an earlier version does not check.
func (c *Cloner) checkStartedCopy(ctx context.Context) error {
	if inspector, can := c.Database.(db.AdoptionInspector); can && c.Server().Container != "" {
		// The source of the container's mount may still refer to the old directory.
		isolation, err := inspector.InspectIsolation(ctx)
		if err != nil {
			return err
		}
		if why := isolation.WhyCannotCopyData(c.Self); why != "" {
			return errors.New(why)
		}
	}
	if err := c.checkTablesCanBeCopied(ctx); err != nil {
		return err
	}
	if server, can := c.Database.(db.Cloner); can {
		return server.CheckClonedGTIDs(ctx)
	}
	return nil // on MariaDB, the agent sets the GTID state itself
}

// checkTablesCanBeCopied returns an error if this host's server has tables that a copy does not include.
func (c *Cloner) checkTablesCanBeCopied(ctx context.Context) error {
	obstacles, err := c.Database.FindCopyObstacles(ctx)
	if err == nil && len(obstacles) > 0 {
		return errors.New(strings.Join(obstacles, "; "))
	}
	return err
}
