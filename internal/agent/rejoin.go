package agent

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db/datadir"
)

// openCloner prepares for giving and getting copies of data.
func (h *hostParts) openCloner(a *Agent, own config.Server) {
	h.cloner = &reclone.Cloner{
		Self: a.Config.Node, StateDir: a.Config.StateDir(), Database: h.database, Log: a.Log,
		Login: func() datadir.Login {
			return datadir.Login{Socket: own.Socket, User: own.User, Password: a.inForce().passwords.Agent.Reveal()}
		},
		Server: func() config.Server { return a.inForce().config.ServerOf(a.Config.Node) },
		Rate:   func() int64 { return int64(a.inForce().config.Rejoin.Rate) },
		Link:   func() *peer.Link { return a.link }, Source: h.executor.Source, Record: h.record,
		Start: h.process.Start, Stop: h.process.Stop, Say: h.executor.rejoined,
		Unfinished: func(why string) { a.post(func(l *loop) { l.Host.UnfinishedReclone = why }) },
	}
	h.executor.cloner = h.cloner
}

// record is the newest that the loop has acted on.
func (h *hostParts) record() cluster.Record {
	s := h.situation.Load()
	if s == nil {
		return cluster.Record{}
	}
	r, _ := s.get()
	return r
}

// LookRejoin implements api.Rejoins.
func (a *Agent) LookRejoin(ctx context.Context, p decide.RejoinPlan) (api.RejoinLook, error) {
	look, err := reclone.LookAt(ctx, a.host.cloner, a.link, p.Node, p.Donor)
	return api.RejoinLook(look), err
}

// rejoin carries out this host's part of a rejoin, once: whether it is done or
// has failed, it is over, and the others learn of it. A failure is told to the
// person who asked, who decides whether to try again.
func (e *stepRunner) rejoin(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	var detail string
	var err error
	e.rejoining("%s begins", s.StepKind)
	e.history.Pause()
	switch s.StepKind {
	case reconcile.StepAcceptHistory:
		detail = "its data was not changed"
	case reconcile.StepReclone:
		e.CloseSession() // of a server that is about to be another one
		detail, err = e.cloner.Run(ctx, s)
	case reconcile.StepRewind:
		detail, err = e.diverged.Rewind(ctx, e.InSession)
	}

	rewinding := e.diverged.Unfinished()
	if rewinding == "" {
		e.history.Resume(err == nil)
	}
	goesOn := node.StepResult{Rejoin: &node.RejoinState{UnfinishedRewind: rewinding}}
	if ctx.Err() != nil {
		// Nobody wants it any more, or the record asks for something else first.
		return goesOn, errors.Join(ctx.Err(), err)
	}
	var final errant.Refusal
	if err != nil && s.StepKind == reconcile.StepRewind && rewinding != "" && !errors.As(err, &final) {
		return goesOn, err // half done, and nothing speaks against the rest: the server was away, say
	}

	_, _ = e.Observe(ctx) // what it is now; a server that does not run is no news
	over := &cluster.RejoinResult{ID: s.RequestID, Detail: detail}
	if err != nil {
		over.Failed = err.Error()
		e.Log.Error("the rejoin failed", "step", s.String(), "request", s.RequestID, "err", err)
	}
	undone := s.StepKind != reconcile.StepReclone && err == nil
	return node.StepResult{Rejoin: &node.RejoinState{Finished: over, UnfinishedRewind: rewinding, Undone: undone}}, nil
}
