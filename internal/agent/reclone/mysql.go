package reclone

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// cloneFrom has this host's own MySQL server fetch a copy of another one's data,
// into a directory beside its own, which stays as it is.
func (c *Cloner) cloneFrom(ctx context.Context, s reconcile.Step, place datadir.Place, look datadir.Info) error {
	donor, err := c.donor(ctx, s, place, look)
	if err != nil {
		return err
	}
	if err := place.Begin(look, false); err != nil {
		return err
	}
	server, end, err := c.cloning(ctx, place, look)
	if err != nil {
		return err
	}
	stop := clock.Repeat(ctx, sayAgain, func() {
		n, _ := datadir.CopyBytes(place.Copy()) // for people; it may not be there yet
		c.Say(cluster.CopyProgress{Copied: n, Total: donor.Bytes, Donor: s.Node}.String())
	})
	err = untilStalled(ctx, place.Activity, func(ctx context.Context) error {
		return server.CloneFrom(ctx, c.Source(s.Node), place.Copy(), c.Rate())
	})
	stop()
	if err = errors.Join(err, end()); err != nil {
		return err
	}
	return place.Keep("mysqld-auto.cnf") // what was set on this server to last
}

// cloning is the server that fetches the copy: this host's own, or, where that
// cannot, one made for the purpose.
func (c *Cloner) cloning(ctx context.Context, place datadir.Place, look datadir.Info) (server db.Cloning,
	end func() error, err error) {
	own, can := c.Database.(db.Cloning)
	if !can {
		return nil, nil, errors.New("this server cannot clone")
	}
	if c.canFetch(ctx, place) {
		return own, func() error { return nil }, nil
	}
	c.Say("initialises a server that fetches the copy")
	seed, err := place.Seed(ctx, look, c.program(), realtime.Start)
	if err != nil {
		return nil, nil, err
	}
	reached, err := openSeed(place.SeedSocket())
	if err != nil {
		return nil, nil, errors.Join(err, seed.End())
	}
	end = func() error { return errors.Join(reached.Close(), seed.End()) }
	up, cancel := context.WithTimeout(ctx, serverUp)
	defer cancel()
	clones, can := reached.(db.Cloning)
	if !can {
		return nil, nil, errors.Join(errors.New("a server that was made for it cannot clone"), end())
	}
	if err := seed.Ready(up, clones.ServesClones); err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return clones, end, nil
}

// canFetch reports whether this host's own server can fetch the copy. It has to run, and it
// refuses to clone into its own data directory, where the copy of a mount point goes.
func (c *Cloner) canFetch(ctx context.Context, place datadir.Place) bool {
	if place.IsMountPoint() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := c.Database.Identify(ctx)
	return err == nil
}

// openSeed reaches a server that was made to fetch a copy: it knows nobody but
// root.
func openSeed(socket string) (db.Server, error) {
	driver, err := drivers.Of(config.MySQL)
	if err != nil {
		return nil, err
	}
	return driver.Open(db.Config{Socket: socket, Agent: db.Account{User: "root"}, Writer: db.Account{User: "nobody"},
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
}

// program is that of a server of MySQL.
func (c *Cloner) program() []string {
	if program := c.Server().Program; len(program) > 0 {
		return program
	}
	return []string{"mysqld"}
}
