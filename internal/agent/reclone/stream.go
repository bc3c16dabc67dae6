package reclone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// dataOf is what a donor says of its data before and after a copy.
type dataOf struct {
	Bytes  int64  `json:"bytes"`
	Redo   int64  `json:"redo,omitempty"`   // size of the redo log, which is not in Bytes
	Logged string `json:"logged,omitempty"` // MariaDB: gtid_binlog_state
}

// measure returns the sizes of a donor's data.
func measure(place datadir.Place) (d dataOf, err error) {
	if d.Bytes, err = datadir.CopyBytes(string(place)); err == nil {
		d.Redo, err = datadir.RedoBytes(string(place))
	}
	return d, err
}

// checkSpace refuses a file system that has no room for the copy, a tenth more, and a redo log.
func (d dataOf) checkSpace(dir string, free int64) error {
	if need := d.Bytes + d.Bytes/10 + d.Redo; need > free {
		return fmt.Errorf("the copy needs about %d MiB on the file system of %s, and %d MiB are free: make room",
			need>>20, dir, free>>20)
	}
	return nil
}

// asking names the rejoin that a question is about.
type asking struct {
	ID string `json:"id"`
}

// donorReady bounds how long the donor's server may take to come up, as when all hosts
// start at the same time.
const donorReady = time.Minute

// donor asks who gives the data how much there is, once that server is there.
func (c *Cloner) donor(ctx context.Context, s reconcile.Step, place datadir.Place,
	look datadir.Info) (d dataOf, err error) {
	link := c.Link()
	if link == nil {
		return d, errors.New("there is no direct link to the other agents: write tls")
	}
	for until := time.Now().Add(donorReady); ; clock.Waited(ctx, time.Second) {
		err = link.Call(ctx, s.Node, askState, asking{s.RequestID}, &d)
		if err == nil {
			break
		}
		if ctx.Err() != nil || time.Now().After(until) {
			return d, err
		}
		c.Say(fmt.Sprintf("waits for %s: %v", s.Node, err))
	}

	return d, d.checkSpace(string(place), look.Free)
}

// copyFrom streams a copy of a MariaDB server and prepares it. It returns what
// the copy has to be told about its past.
func (c *Cloner) copyFrom(ctx context.Context, s reconcile.Step, place datadir.Place,
	look datadir.Info) (logged string, err error) {
	tool, err := datadir.FindTool(realtime.Start)
	if err != nil {
		return "", err
	}
	before, err := c.donor(ctx, s, place, look)
	if err != nil {
		return "", err
	}
	if err := place.Begin(look, true); err != nil {
		return "", err
	}
	stream, err := c.Link().Stream(ctx, s.Node, askStream, asking{s.RequestID})
	if err != nil {
		return "", err
	}
	counted := &counter{Reader: stream}
	stop := clock.Repeat(ctx, sayAgain, func() {
		c.Say(cluster.CopyProgress{Copied: counted.n.Load(), Total: before.Bytes, Donor: s.Node}.String())
	})
	err = errors.Join(tool.Receive(ctx, counted, place.Copy()), stream.Close())
	stop()
	if err != nil {
		return "", fmt.Errorf("copy the data of %s: %w", s.Node, err)
	}
	c.Say("prepares the copy of " + string(s.Node))
	var position string
	err = untilStalled(ctx, place.Activity, func(ctx context.Context) (err error) {
		position, err = tool.Prepare(ctx, place.Copy())
		return err
	})
	if err != nil {
		return "", err
	}
	var after dataOf
	if err := c.Link().Call(ctx, s.Node, askState, asking{s.RequestID}, &after); err != nil {
		return "", err
	}
	return gtid.BinlogStateAt(before.Logged, after.Logged, position)
}

// counter counts what is read.
type counter struct {
	io.Reader
	n atomic.Int64
}

func (c *counter) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(int64(n))
	return n, err
}
