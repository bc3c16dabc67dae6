package binlogfetch

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// sendRelayLog sends the transactions in this server's relay log that the new primary lacks. Normal
// replication would be slower, because this server could send them only after it has applied its
// whole relay log.
func (k *Sender) sendRelayLog(ctx context.Context, from cluster.NodeName, q Request, w io.Writer) error {
	if k.ClusterRecord().Epoch > q.Epoch {
		return fmt.Errorf("the promotion of node %s at epoch %d has ended", from, q.Epoch)
	}
	current, err := k.RelayLog(ctx)
	if err != nil {
		return fmt.Errorf("find the relay log: %w", err)
	}
	files, err := txreport.ListLogsWithSameBaseName(current)
	if err != nil {
		return err
	}
	return backfill.OfflineBinlog{Flavor: k.Flavor, Files: files, IsRelayLog: true}.SendMissingTransactions(ctx, q.Have, w)
}

// FetchRelayLog makes this host's server replicate from the relay log of s.Node, to get the
// transactions in the GTID set required that it lacks. It returns an error only if the step is
// cancelled. After any other failure, the server replicates from that node's server in the normal
// way.
func (t *Receiver) FetchRelayLog(ctx context.Context, s reconcile.Step, required gtid.Set) error {
	fetched, err := t.replayRelayLog(ctx, s, required)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		t.Log.Warn("the relay log of a lagging replica cannot be fetched: the promotion waits for its applier", "node", s.Node, "err", err)
	default:
		t.Log.Info("fetched transactions from the relay log of a lagging replica", "node", s.Node, "gtids", fetched.String())
	}
	return nil
}

func (t *Receiver) replayRelayLog(ctx context.Context, s reconcile.Step, required gtid.Set) (fetched gtid.Set, err error) {
	// The stream must continue exactly from the server's position, so stop receiving anything else
	// first.
	err = t.InSession(ctx, func(session db.Session) error {
		held, err := session.StopReceiver(ctx)
		if err != nil {
			return err
		}
		return session.WaitApplied(ctx, held.Received, nil)
	})
	if err != nil {
		return fetched, err
	}
	own, err := t.Observe(ctx)
	if err != nil {
		return fetched, fmt.Errorf("read this server's GTID position: %w", err)
	}
	stream, err := t.requestLogTail(ctx, s.Node, Request{Epoch: s.Epoch, Have: own.Executed, Relay: true})
	if err != nil {
		return fetched, err
	}
	defer stream.Close()
	in, err := backfill.NewTransactionReceiver(stream)
	if err != nil {
		return fetched, err
	}

	switch tail := in.Tail.Set; {
	case tail.IsZero():
		return fetched, errors.New("the relay log contains no transaction that this server lacks")
	case !required.Contains(tail):
		return fetched, fmt.Errorf("the relay log contains the transactions %s, which the election did not require", tail.Subtract(required))
	case !tail.FilterByServerID(own.ID).IsZero():
		return fetched, errors.New("the relay log contains transactions with this server's server_id, which the receiver would skip")
	}
	_, err = t.replicateFromStream(ctx, ctx, in, own)
	return in.Tail.Set, err
}
