package dbhost

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/continuity"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// rowSearchTimeout limits the search for a user row, which delays an observation of the server.
const rowSearchTimeout = 500 * time.Millisecond

// isolationRecheckInterval is how often an isolated server is inspected again, because a temporary
// error also counts as isolation.
const isolationRecheckInterval = 30 * time.Second

// adoptionFindings are kept on disk, because a restarted agent cannot always find them again.
type adoptionFindings struct {
	Isolation  cluster.Isolation          `json:"isolation,omitzero"`
	Unverified cluster.UnverifiedPosition `json:"unverified_position,omitempty"`
}

// adoptionCheck inspects the server's namespaces after each server start, and verifies the GTID
// position of a server that is new to Baton. It is part of reading the server's state, so the main
// loop has the findings before it learns that the server is up.
type adoptionCheck struct {
	self        cluster.NodeName
	server      db.AdoptionInspector
	file        string
	clock       clock.Clock
	log         *slog.Logger
	onIsolation func(cluster.Isolation)

	// isPositionAccepted ends the position check permanently.
	isPositionAccepted atomic.Bool

	// Only the goroutine that is reading the server's state may use the remaining fields.
	found, saved adoptionFindings
	inspected    *string // the server process that found.Isolation describes; nil if there is none
	inspectedAt  cluster.Instant
	position     continuity.PositionCheck
	sawNoRows    bool
}

func newAdoptionCheck(o Options, server db.Server) (*adoptionCheck, error) {
	inspector, ok := server.(db.AdoptionInspector)
	if !ok {
		return nil, errors.New("inspect the server: the driver does not support it")
	}
	c := &adoptionCheck{self: o.Config.Node, server: inspector, clock: o.Clock, file: filepath.Join(o.Config.StateDir(), "adoption.json"), log: o.Log,
		onIsolation: func(i cluster.Isolation) { o.Loop.UpdateNode(func(local *node.Node) { local.SetIsolation(i) }) }}
	err := atomicfile.ReadJSON(c.file, &c.saved)
	isUnreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if isUnreadable {
		o.Log.Warn("failed to read the stored findings about the server; checking it again", "err", err)
	}
	c.found, c.position.Unverified = c.saved, c.saved.Unverified
	c.isPositionAccepted.Store(o.WasManagedBefore && c.saved.Unverified == "" && !isUnreadable)
	return c, nil
}

// addFindings completes an observation of the server.
func (c *adoptionCheck) addFindings(ctx context.Context, o *db.Observation, r cluster.Record) error {
	isRecheckDue := c.found.Isolation != cluster.Isolation{} && c.clock.Now().Sub(c.inspectedAt) >= isolationRecheckInterval &&
		o.Server.SemiSyncSource.Waiting == 0 // a waiting commit may block the query
	if incarnation := o.Server.Incarnation; c.inspected == nil || *c.inspected != incarnation || isRecheckDue {
		found, err := c.server.InspectIsolation(ctx)
		if err != nil {
			return err
		}
		c.found.Isolation, c.inspected, c.inspectedAt = found, &incarnation, c.clock.Now()
		c.onIsolation(found)
	}

	c.found.Unverified = ""
	if r.Primary != c.self && !c.isPositionAccepted.Load() {
		o.Server.UnverifiedPosition = c.checkPosition(ctx, *o)
		c.found.Unverified = c.position.Unverified
	}
	if r.Epoch != 0 && o.Server.UnverifiedPosition == "" {
		c.isPositionAccepted.Store(true)
	}

	if c.found != c.saved {
		if err := atomicfile.WriteJSON(c.file, c.found); err != nil {
			c.log.Warn("failed to save the findings about the server", "err", err)
		} else {
			c.saved = c.found
		}
	}
	return nil
}

func (c *adoptionCheck) checkPosition(ctx context.Context, o db.Observation) cluster.UnverifiedPosition {
	ctx, cancel := context.WithTimeout(ctx, rowSearchTimeout)
	defer cancel()
	var err error
	c.position = c.position.WithSample(o.Server, o.Channel, func() (hasRows bool) {
		if hasRows, err = c.server.HasUserRows(ctx); err == nil {
			c.sawNoRows = !hasRows
		}
		return hasRows
	})
	if err != nil && !c.sawNoRows {
		c.log.Debug("failed to check whether the server has rows", "err", err)
		return cluster.DataWithoutGTIDs // until a search succeeds
	}
	return c.position.Unverified
}
