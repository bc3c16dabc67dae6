// Package reclone replaces the data of a host's server by a copy of another one's, and
// gives copies of its own. A copy is whole before the old data is touched, and an agent
// that starts finds out how far the one before it had come.
package reclone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// Cloner replaces the data of this host's server by a copy of another one's, and
// gives copies of its own.
type Cloner struct {
	Self     cluster.NodeName
	Server   func() config.Server // as it is configured now
	Login    func() datadir.Login // with the password that is in force now
	StateDir string               // of the agent
	Database db.Server
	Link     func() *peer.Link // nil without certificates
	Source   func(cluster.NodeName) db.Source
	Record   func() cluster.Record // the newest that the loop has acted on
	Rate     func() int64          // bytes a second that a copy may take; 0: no limit
	Start    func(context.Context) error
	Stop     func(context.Context) error
	Log      *slog.Logger

	Say        func(string) // how far it has come
	Unfinished func(string) // the server's data is not whole yet, and why; empty: it is
}

func (c *Cloner) journal() datadir.Journal {
	return datadir.Journal(filepath.Join(c.StateDir, "reclone.json"))
}

// The questions between the agents of a reclone.
const (
	askClone  = "reclone/look"
	askState  = "reclone/state"
	askStream = "reclone/copy"
)

const (
	serverUp    = 5 * time.Minute // how long a server may take to answer after its start and crash recovery
	lookAtHosts = 10 * time.Second
	sayAgain    = 2 * time.Second // how far a copy has come
)

// place is the server's data directory: where a running server says it is, or
// else where the configuration does.
func (c *Cloner) place(ctx context.Context) (datadir.Place, error) {
	configured := strings.TrimRight(c.Server().DataDir, "/")
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	id, err := c.Database.Identify(ctx)
	is := strings.TrimRight(id.DataDir, "/")
	switch {
	case err == nil && configured != "" && datadir.Resolve(is) != datadir.Resolve(configured):
		return "", fmt.Errorf("the server says that its data is in %s, the configuration says %s (server.datadir): mend the one that is wrong", is, configured)
	case err == nil && is != "":
		return datadir.Resolve(is), nil
	case configured == "":
		return "", errors.New("the server does not run, and the configuration does not say where its data is: write server.datadir")
	}
	return datadir.Resolve(configured), nil
}

// Run is this host's part of a reclone: get a whole copy beside the data, and
// only then exchange the two. An attempt that got that far before the agent was
// restarted is taken up where it was.
func (c *Cloner) Run(ctx context.Context, s reconcile.Step) (detail string, err error) {
	at, err := c.journal().Load()
	if err != nil {
		return "", err
	}
	if at.IsUnmounted() {
		return "", errors.New(whyUnmounted(at))
	}
	if at.ID != "" && at.Dir.IsHalfMoved() {
		if err := c.Stop(ctx); err != nil {
			return "", err
		}
		if err := at.Dir.FinishMove(at.Displaced()); err != nil {
			return "", err
		}
	}
	if !at.Placed() || at.ID != s.RequestID {
		if at, err = c.copy(ctx, s, at); err != nil {
			return "", err
		}
	}

	// What follows cannot be left half-way: nobody calls it off.
	ctx = context.WithoutCancel(ctx)
	if err := c.putInPlace(ctx, at); err != nil {
		return "", err
	}
	if err := c.wake(ctx, at); err != nil {
		if undoErr := c.undo(ctx, at); undoErr != nil {
			return "", errors.Join(err, undoErr)
		}
		return "", fmt.Errorf("the copy did not start, and the old data was restored: %w", err)
	}
	if err := errors.Join(at.Dir.Unmark(), c.journal().Clear()); err != nil {
		return "", err
	}
	c.Unfinished("")
	return c.tidy(at), nil
}

// Resume finds out, as the agent starts, what became of the reclone that the one
// before it was at. It completes an exchange inside a mount point, and removes a copy that
// never got into place.
func (c *Cloner) Resume() (unfinished string) {
	at, err := c.journal().Load()
	if err == nil && at.ID != "" {
		err = at.Dir.FinishMove(at.Displaced())
	}
	switch {
	case err != nil:
		return err.Error()
	case at.IsUnmounted():
		return whyUnmounted(at)
	case at.HasUnfinishedData():
		return c.whyUnfinished(at)
	case at.ID != "":
		if err := errors.Join(at.Dir.Clear(), c.journal().Clear()); err != nil {
			c.Log.Warn("remove what is left of a copy", "err", err)
		}
	}
	return ""
}

func whyUnmounted(at datadir.State) string {
	return fmt.Sprintf("a reclone was interrupted, and %s is not mounted: mount it and restart the agent", at.Dir)
}

func (c *Cloner) whyUnfinished(at datadir.State) string {
	return fmt.Sprintf("its data is a copy of %s's that is not finished: `baton rejoin %s --reclone` makes a new one",
		at.Donor, c.Self)
}

// copy gets a whole copy of the donor's data beside the own. The journal knows of
// it before there is anything of it.
func (c *Cloner) copy(ctx context.Context, s reconcile.Step, before datadir.State) (at datadir.State, err error) {
	place, err := c.place(ctx)
	if err != nil {
		return at, err
	}
	look, err := c.fit(ctx, place)
	if err != nil {
		return at, err
	}
	at = datadir.State{ID: s.RequestID, Dir: place, Donor: string(s.Node), Old: place.OldName(time.Now())}
	if before.HasUnfinishedData() {
		at.Old, at.Unfinished = before.Old, at.Old // what is in place now was never whole
	} else if err := c.journal().Save(at); err != nil {
		return at, err
	}

	defer func() {
		if err == nil {
			return
		}
		if err = errors.Join(err, place.Clear()); !before.HasUnfinishedData() {
			err = errors.Join(err, c.journal().Clear())
		}
	}()

	if c.Server().Flavor == config.MySQL {
		err = c.cloneFrom(ctx, s, place, look)
	} else {
		at.Logged, err = c.copyFrom(ctx, s, place, look)
	}
	if err != nil {
		return at, err
	}
	c.Say("has a copy of the data of " + string(s.Node) + " and puts it on disk")
	if err := place.Seal(look, s.RequestID); err != nil {
		return at, err
	}
	if err := ctx.Err(); err != nil {
		return at, err
	}
	if r := c.Record(); r.RejoinOf(c.Self) == nil || r.Rejoin.ID != s.RequestID || r.ReliesOn(c.Self) {
		return at, errors.New("the record changed meanwhile: this server's data is to stay as it is")
	}
	return at, nil
}

// fit says what of this host is in the way of getting other data.
func (c *Cloner) fit(ctx context.Context, place datadir.Place) (datadir.Info, error) {
	switch {
	case len(c.Server().Start) == 0:
		return datadir.Info{}, fmt.Errorf("the configuration of %s does not say how its server is started: write server.start, such as [systemctl, start, mariadb]", c.Self)
	case len(c.Server().Stop) == 0:
		return datadir.Info{}, fmt.Errorf("the configuration of %s does not say how its server is stopped: write server.stop, such as [systemctl, stop, mariadb]", c.Self)
	}
	if err := c.tools(ctx, place, false); err != nil {
		return datadir.Info{}, fmt.Errorf("on %s: %w", c.Self, err)
	}
	return place.Look()
}

// tools says what is missing that copies data: MariaDB has programs for it, MySQL
// a plugin in the server. Where the server of MySQL cannot fetch the copy, one is made
// for that; who gives one must run.
func (c *Cloner) tools(ctx context.Context, place datadir.Place, gives bool) error {
	if c.Server().Flavor != config.MySQL {
		_, err := datadir.FindTool(realtime.Start)
		return err
	}
	server, can := c.Database.(db.Cloning)
	if !can {
		return errors.New("this server cannot clone")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := c.Database.Identify(ctx); err != nil && gives {
		return fmt.Errorf("MySQL gives a copy of its data only while it runs: %w", err)
	} else if !gives && !c.canFetch(ctx, place) {
		program := c.program()
		if _, err := exec.LookPath(program[0]); err != nil {
			return fmt.Errorf("the server is down or its data directory is a mount point, and the program %s that would be started to fetch the copy is not found: name it in server.program, such as [/usr/sbin/mysqld, --defaults-file=/etc/mysql/my.cnf]: %w", program[0], err)
		}
		return nil
	}
	return server.ServesClones(ctx)
}
