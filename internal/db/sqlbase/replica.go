package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Replica is what every flavor tells of a server as a replica, over the one connection
// that Baton uses.
type Replica struct {
	Configured bool
	Host       string
	Port       int
	User       string
	TLS        cluster.ChannelTLS
	SourceID   uint32 // server_id
	Receiver   string // No, Connecting or Yes; of MariaDB also Preparing
	Applier    string // No or Yes
	IOErrno    int
	IOError    string
	SQLErrno   int
	SQLError   string
	Delay      int      // seconds by which it is to apply late
	Others     []string // named channels whose source is a node; see SplitChannels
	Positions  LogPositions
}

// ReceiverStopped reports that the receiver's thread is gone.
func (r Replica) ReceiverStopped() bool { return r.Receiver == "No" || !r.Configured }

// ApplierRuns reports that what was received is being applied.
func (r Replica) ApplierRuns() bool { return r.Applier == "Yes" }

// Fact puts the status in the cluster's words; received is filled in by others.
func (r Replica) Fact(nodeOf func(string, int) (cluster.NodeName, bool), semiSync bool) cluster.ReplicaFact {
	f := cluster.ReplicaFact{SemiSync: semiSync, Foreign: strings.Join(r.Others, ", ")}
	if !r.Configured {
		return f
	}
	if node, ours := nodeOf(r.Host, r.Port); ours {
		f.Source = node
	} else {
		f.ExternalSource = fmt.Sprintf("%s:%d", r.Host, r.Port)
		f.Foreign = strings.Join(append([]string{f.ExternalSource}, r.Others...), ", ")
	}

	f.Receiver, f.Started = r.Receiver == "Yes", !r.ReceiverStopped()
	f.Applier, f.Delay, f.SourceID = r.ApplierRuns(), r.Delay, r.SourceID
	f.Host, f.User, f.TLS = r.Host, r.User, r.TLS
	f.Backlog = cluster.Backlog{Bytes: r.Positions.unapplied(), RelayPosition: r.Positions.Relay}
	f.AppliedTo = r.Positions.Applied
	f.Error = r.IOError
	f.TLSFailed = !f.Receiver && r.IOErrno == CrSSLConnection
	f.HostBlocked = !f.Receiver && r.IOErrno == flavor.CodeHostBlocked
	f.Purged = r.ReceiverStopped() && strings.Contains(r.IOError, "purged") // so both flavors say it, with several numbers
	if mend, refused := flavor.RemedyForRefusal(uint16(r.IOErrno)); refused {
		f.Error += " (" + mend + ")"
		f.Denied = !f.Receiver && !f.HostBlocked
	}
	if r.SQLError != "" {
		f.Error, f.Broken = redact.ApplierError(r.SQLErrno, r.SQLError), !r.ApplierRuns()
	}
	return f
}

// Stopped confirms that a receiver has ended that was told to.
func (r Replica) Stopped() error {
	if !r.ReceiverStopped() {
		return Refusal("the receiver was stopped and is " + r.Receiver)
	}
	return nil
}

// AllApplied stops the receiver and refuses the step if anything received is not
// applied. A refusal leaves a receiver that runs as it is, unless more came in
// meanwhile. What it returns was read before what is applied: if the receiver was at
// rest then, nothing came in since.
func AllApplied[R interface{ ReceiverStopped() bool }](ctx context.Context, step string,
	held func(context.Context) (db.ReplicaPosition, R, error), stop func(context.Context) error) (R, error) {
	r, err := nothingWaits(ctx, step, held)
	if err != nil || r.ReceiverStopped() {
		return r, err
	}
	if err := stop(ctx); err != nil {
		return r, err
	}
	return nothingWaits(ctx, step, held)
}

// SentAgain reports that a step was refused for nothing but what its source sends again.
func SentAgain(err error, source db.Source) bool {
	var unapplied *db.UnappliedError
	return errors.As(err, &unapplied) && source.KnownGTIDs.Contains(unapplied.Missing)
}

func nothingWaits[R any](ctx context.Context, step string, held func(context.Context) (db.ReplicaPosition, R, error)) (R, error) {
	h, r, err := held(ctx)
	if err != nil {
		return r, err
	}
	if !h.Executed.Contains(h.Received) {
		return r, &db.UnappliedError{Step: step, Missing: h.Received.Subtract(h.Executed)}
	}
	return r, nil
}
