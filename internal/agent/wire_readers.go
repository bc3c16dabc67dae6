package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/agent/readervip"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/readers"
	"github.com/baton-db/baton/internal/endpoint/vip"
)

// readersPath is where the primary's agent is asked for addresses for readers.
const readersPath = "readers"

// readersGroup names the addresses for readers on the host.
const readersGroup = "readers"

// openReaders opens what this host has of the addresses for readers.
func (h *hostParts) openReaders(a *Agent) error {
	c := a.Config
	cfg, err := groupOf(c, readersGroup, c.Readers.Addresses)
	if err != nil {
		return err
	}
	sweep(cfg, a.Log)
	if len(cfg.Addresses) == 0 {
		return nil
	}
	if h.readersSet, err = vip.New(cfg, a.Log); err != nil {
		return err
	}
	o := readervip.Options{Self: c.Node, Agent: a.id, Ports: scopeOf(c).Ports, MaxLag: c.Readers.MaxLag,
		OrPrimary: c.Readers.NoReplica == config.ToPrimary, Hold: c.ReadersHold(), Settings: a.settings,
		Set: h.readersSet, Log: a.Log,
		Held: func() lease.Lease { return h.keeper.held() },
		Members: func() vip.Members {
			_, facts := h.executor.ClusterState()
			return cluster.NodesByMAC(facts)
		},
		Ask: func(ctx context.Context, of cluster.NodeName, q readers.AddressRequest) (answer readers.AddressResponse, err error) {
			if a.link == nil {
				return answer, errors.New("there is no direct link to the other agents (tls)")
			}
			err = a.link.Call(ctx, of, readersPath, q, &answer)
			return answer, err
		},
		Say: func(s readervip.Said) {
			a.post(func(l *loop) {
				l.Readers = s.Have
				l.blame(cluster.AddressForeign, "readers", s.Foreign)
				l.Conditions.Set(cluster.ReaderAddressUnbound, s.Nowhere)
			})
		}}

	for _, address := range c.Readers.Addresses {
		o.Addresses = append(o.Addresses, address.Address)
	}
	slices.SortFunc(o.Addresses, netip.Addr.Compare)
	h.readers = readervip.New(o)
	return nil
}

// answerReaders registers what the other agents ask for.
func (h *hostParts) answerReaders(link *peer.Link) {
	if h.readers == nil {
		return
	}
	answer := func(_ context.Context, from cluster.NodeName, q readers.AddressRequest) (readers.AddressResponse, error) {
		return h.readers.Answer(from, q)
	}
	link.Handle(readersPath, peer.JSON(answer))
}

// joinReaders ties them to the loop.
func (h *hostParts) joinReaders(l *loop) {
	if h.readers == nil {
		return
	}
	l.readers = h.readers
	l.hasMACs(h.readersSet.MACs())
}

// spawnReaders starts what runs beside the loop.
func (h *hostParts) spawnReaders(ctx context.Context, a *Agent) {
	if h.readers == nil {
		return
	}
	a.spawn(func() { h.readers.Run(ctx) })
	a.spawn(func() { h.readers.Watch(ctx, h.readersSet.Events()) })
	a.spawn(func() {
		if err := h.readersSet.Run(ctx); err != nil && ctx.Err() == nil {
			a.Log.Error("announce and watch the addresses for readers", "err", err)
		}
	})
}
