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

// Replica contains the replication status fields that all flavors report for the default channel,
// the only one that Baton uses.
type Replica struct {
	Configured          bool
	Host                string
	Port                int
	User                string
	TLS                 cluster.ChannelTLS
	SourceID            uint32 // server_id
	Receiver            string // No, Connecting or Yes; on MariaDB also Preparing
	Applier             string // No or Yes
	IOErrno             int
	IOError             string
	SQLErrno            int
	SQLError            string
	Delay               int      // configured replication delay in seconds
	ConflictingChannels []string // named channels whose source is a node; see SplitChannels
	Positions           LogPositions
}

// IsReceiverStopped reports whether the receiver thread is stopped or replication is not
// configured.
func (r Replica) IsReceiverStopped() bool { return r.Receiver == "No" || !r.Configured }

// IsApplierRunning reports whether the applier thread is running.
func (r Replica) IsApplierRunning() bool { return r.Applier == "Yes" }

// ToFact converts the status to a cluster.ReplicaFact. The caller sets the Received field.
func (r Replica) ToFact(nodeOf func(string, int) (cluster.NodeName, bool), semiSync bool) cluster.ReplicaFact {
	f := cluster.ReplicaFact{SemiSync: semiSync, Foreign: strings.Join(r.ConflictingChannels, ", ")}
	if !r.Configured {
		return f
	}
	if node, isNode := nodeOf(r.Host, r.Port); isNode {
		f.Source = node
	} else {
		f.ExternalSource = fmt.Sprintf("%s:%d", r.Host, r.Port)
		f.Foreign = strings.Join(append([]string{f.ExternalSource}, r.ConflictingChannels...), ", ")
	}

	f.Receiver, f.Started = r.Receiver == "Yes", !r.IsReceiverStopped()
	f.Applier, f.Delay, f.SourceID = r.IsApplierRunning(), r.Delay, r.SourceID
	f.Host, f.User, f.TLS = r.Host, r.User, r.TLS
	f.Backlog = cluster.Backlog{Bytes: r.Positions.unappliedBytes(), RelayPosition: r.Positions.Relay}
	f.AppliedTo = r.Positions.Applied
	f.Error = r.IOError
	f.TLSFailed = !f.Receiver && r.IOErrno == CrSSLConnection
	f.HostBlocked = !f.Receiver && r.IOErrno == flavor.CodeHostBlocked
	f.Purged = r.IsReceiverStopped() && strings.Contains(r.IOError, "purged") // both flavors use this word, with different error numbers
	if hint, refused := flavor.RemedyForRefusal(uint16(r.IOErrno)); refused {
		f.Error += " (" + hint + ")"
		f.Denied = !f.Receiver && !f.HostBlocked
	}
	if r.SQLError != "" {
		f.Error, f.Broken = redact.ApplierError(r.SQLErrno, r.SQLError), !r.IsApplierRunning()
	}
	return f
}

// VerifyReceiverStopped returns an error if the receiver is still running after a stop statement.
func (r Replica) VerifyReceiverStopped() error {
	if !r.IsReceiverStopped() {
		return RefusalError("the replication receiver should be stopped, but its state is " + r.Receiver)
	}
	return nil
}

// RequireAllApplied stops the receiver and refuses the step if a received transaction is not
// applied. A refusal leaves a running receiver unchanged, unless new transactions arrived while it
// was being stopped. The returned status was read before the executed set, so if it shows a stopped
// receiver, nothing has arrived since.
func RequireAllApplied[R interface{ IsReceiverStopped() bool }](ctx context.Context, step string,
	readPosition func(context.Context) (db.ReplicaPosition, R, error), stop func(context.Context) error) (R, error) {
	r, err := checkNoBacklog(ctx, step, readPosition)
	if err != nil || r.IsReceiverStopped() {
		return r, err
	}
	if err := stop(ctx); err != nil {
		return r, err
	}
	return checkNoBacklog(ctx, step, readPosition)
}

// SourceCanResend reports whether err refused a step only because of unapplied transactions that
// source will send again.
func SourceCanResend(err error, source db.Source) bool {
	var unapplied *db.UnappliedError
	return errors.As(err, &unapplied) && source.KnownGTIDs.Contains(unapplied.Missing)
}

func checkNoBacklog[R any](ctx context.Context, step string, readPosition func(context.Context) (db.ReplicaPosition, R, error)) (R, error) {
	h, r, err := readPosition(ctx)
	if err != nil {
		return r, err
	}
	if !h.Executed.Contains(h.Received) {
		return r, &db.UnappliedError{Step: step, Missing: h.Received.Subtract(h.Executed)}
	}
	return r, nil
}
