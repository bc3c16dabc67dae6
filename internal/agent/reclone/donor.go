package reclone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/datadir"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// Answer registers what the other agents may ask of this one for a reclone.
func (c *Cloner) Answer(link *peer.Link) {
	link.Handle(askClone, peer.JSON(func(ctx context.Context, _ cluster.NodeName, q lookAsked) (hostLook, error) {
		return c.look(ctx, q), nil
	}))
	link.Handle(askState, peer.JSON(func(ctx context.Context, from cluster.NodeName, q asking) (dataOf, error) {
		if err := c.mayGive(from, q); err != nil {
			return dataOf{}, err
		}
		return c.state(ctx)
	}))

	link.HandleStream(askStream, peer.Ask(func(ctx context.Context, from cluster.NodeName, q asking, w io.Writer) error {
		if err := c.mayGive(from, q); err != nil {
			return err
		}
		tool, err := datadir.FindTool(realtime.Start)
		if err != nil {
			return err
		}
		return tool.Send(ctx, c.Login(), filepath.Join(c.StateDir, "backup"), datadir.Paced(ctx, w, c.Rate))
	}))
}

// mayGive: this server's data goes to nobody but whom the record says.
func (c *Cloner) mayGive(to cluster.NodeName, q asking) error {
	if j := c.Record().RejoinOf(to); j == nil || j.ID != q.ID || j.Donor != c.Self {
		return fmt.Errorf("the record does not say that %s is to get the data of %s", to, c.Self)
	}
	return nil
}

// logging is a server that tells the state of its binary log.
type logging interface {
	LoggedState(ctx context.Context) (string, error)
}

// state says what there is to copy. The log's state is read on a connection of
// its own.
func (c *Cloner) state(ctx context.Context) (s dataOf, err error) {
	place, err := c.place(ctx)
	if err != nil {
		return s, err
	}
	if s, err = measure(place); err != nil {
		return s, err
	}
	if server, can := c.Database.(logging); can {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		s.Logged, err = server.LoggedState(ctx)
	}
	return s, err
}

// lookAsked says in which part a host of a reclone is looked at.
type lookAsked struct {
	Gives bool `json:"gives"`
}

// hostLook is what a host of a reclone looks like.
type hostLook struct {
	Dir       string   `json:"dir,omitempty"`
	Bytes     int64    `json:"bytes"`
	Redo      int64    `json:"redo,omitempty"`
	Free      int64    `json:"free"`
	OldPrefix string   `json:"old_prefix,omitempty"`
	Lacks     []string `json:"lacks,omitempty"`
}

// look says what this host has and lacks for its part in a reclone.
func (c *Cloner) look(ctx context.Context, q lookAsked) hostLook {
	var h hostLook
	place, err := c.place(ctx)
	if err == nil {
		h.Dir = string(place)
		var l datadir.Info
		if q.Gives {
			var d dataOf
			if d, err = measure(place); err == nil {
				h.Bytes, h.Redo = d.Bytes, d.Redo
				err = c.tools(ctx, place, true)
			}
		} else if l, err = c.fit(ctx, place); err == nil {
			h.Bytes, h.Free, h.OldPrefix = l.Bytes, l.Free, place.OldPrefix()
		}
	}
	if err != nil {
		h.Lacks = append(h.Lacks, err.Error())
	}
	return h
}

// Look is what the hosts of a reclone have and lack.
type Look struct {
	DataDir   string // of the node, which is replaced
	Bytes     int64  // the donor's data, about
	Free      int64  // on the file system of DataDir
	Old       int64  // what is in DataDir now; 0: nothing
	OldPrefix string // the path where that is kept, without the time at its end
	Lacks     []string
}

// LookAt looks at both hosts, and changes nothing. Own is this host's, nil on a witness,
// and link leads to the other agents, if there are certificates.
func LookAt(ctx context.Context, own *Cloner, link *peer.Link, node, donor cluster.NodeName) (Look, error) {
	ctx, cancel := context.WithTimeout(ctx, lookAtHosts)
	defer cancel()
	var look Look
	at := func(n cluster.NodeName, q lookAsked) (h hostLook, err error) {
		switch {
		case own != nil && n == own.Self:
			h = own.look(ctx, q)
		case link == nil:
			err = errors.New("there is no direct link between the agents, over which data is copied: write tls")
		default:
			err = link.Call(ctx, n, askClone, q, &h)
		}
		for _, l := range h.Lacks {
			look.Lacks = append(look.Lacks, fmt.Sprintf("on %s: %s", n, l))
		}
		return h, err
	}

	gets, err := at(node, lookAsked{})
	if err != nil {
		return Look{}, err
	}
	gives, err := at(donor, lookAsked{Gives: true})
	if err != nil {
		return Look{}, err
	}

	look.DataDir, look.Old, look.Free, look.Bytes = gets.Dir, gets.Bytes, gets.Free, gives.Bytes
	look.OldPrefix = gets.OldPrefix
	if err := (dataOf{Bytes: gives.Bytes, Redo: gives.Redo}).checkSpace(gets.Dir, gets.Free); err != nil && len(look.Lacks) == 0 {
		look.Lacks = []string{fmt.Sprintf("on %s: %v", node, err)}
	}
	return look, nil
}
