package reclone

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/clock"
)

// putInPlace stops the server and exchanges its data for the copy. The journal
// says so first: whoever finds it, and the mark of the copy in place, knows that
// the server has to be told its past.
func (c *Cloner) putInPlace(ctx context.Context, at datadir.State) error {
	c.Say("stops the server")
	if err := c.Stop(ctx); err != nil {
		return errors.Join(err, at.Dir.Clear())
	}
	if err := c.journal().Save(at); err != nil {
		return errors.Join(err, at.Dir.Clear(), c.Start(ctx))
	}
	c.Unfinished(c.whyUnfinished(at))
	if err := at.Dir.Put(at.ID, at.Displaced()); err != nil {
		if at.HasUnfinishedData() {
			return err // the journal keeps the node held until another attempt
		}
		c.Unfinished("")
		return errors.Join(err, at.Dir.Clear(), c.journal().Clear(), c.Start(ctx)) // nothing was exchanged
	}

	if at.Unfinished != "" {
		c.remove(at.Unfinished)
	}
	return nil
}

// wake starts the server with its new data and tells it what it holds.
func (c *Cloner) wake(ctx context.Context, at datadir.State) error {
	c.Say("starts the server with its new data")
	if err := c.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, serverUp)
	defer cancel()
	session, err := c.session(ctx)
	if err != nil {
		return fmt.Errorf("the server does not take connections with its new data: %w", err)
	}
	defer session.Close()
	if err := session.SetReadOnly(ctx, true, time.Second); err != nil {
		return fmt.Errorf("keep the server read-only: %w", err)
	}
	seeds, can := session.(db.Undoing)
	if at.Logged == "" || !can {
		return session.Detach(ctx) // a copy of MySQL knows what it holds, and whom its donor followed
	}
	return seeds.Reseed(ctx, at.Logged, gtid.Set{})
}

// session opens a session as soon as the server takes connections.
func (c *Cloner) session(ctx context.Context) (db.Session, error) {
	for {
		try, cancel := context.WithTimeout(ctx, 5*time.Second)
		session, err := c.Database.Session(try)
		cancel()
		if err == nil || !clock.Waited(ctx, 200*time.Millisecond) {
			return session, err
		}
	}
}

// undo puts the old data back after the new one turned out to be of no use.
func (c *Cloner) undo(ctx context.Context, at datadir.State) error {
	if _, err := os.Stat(at.Old); err != nil {
		return fmt.Errorf("put the old data back: %w", err)
	}
	c.Say("puts the old data back")
	if err := c.Stop(ctx); err != nil {
		return err
	}
	if err := at.Dir.Back(at.Old); err != nil {
		return err // the journal stays, so that the node is held and the move is completed later
	}
	if err := c.journal().Clear(); err != nil {
		return err
	}
	c.Unfinished("")
	if bytes, err := datadir.Bytes(string(at.Dir)); err != nil || bytes == 0 {
		return err // there was none
	}
	return c.Start(ctx)
}

// tidy removes what is not needed any more, and says what is left.
func (c *Cloner) tidy(at datadir.State) string {
	detail := "its data is a copy of " + at.Donor + "'s"
	size, err := datadir.Bytes(at.Old)
	j := c.Record().RejoinOf(c.Self)
	switch {
	case err == nil && size == 0, j != nil && j.Drop:
		c.remove(at.Old)
		if err := at.Dir.Clear(); err != nil {
			c.Log.Warn("remove the work directory of a reclone", "err", err)
		}
		return detail
	}
	return detail + "; the old data is kept in " + at.Old
}

func (c *Cloner) remove(dir string) {
	if err := os.RemoveAll(dir); err != nil {
		c.Log.Warn("remove data that is not needed any more", "dir", dir, "err", err)
	}
}
