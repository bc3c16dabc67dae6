package store

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Watch implements Backend.
func (e *Etcd) Watch(ctx context.Context, prefix string, after cluster.Revision) <-chan EventBatch {
	out := make(chan EventBatch)
	go func() {
		defer close(out)
		if err := e.forwardEvents(ctx, prefix, after, out); err != nil {
			select {
			case out <- EventBatch{Err: err}:
			case <-ctx.Done():
			}
		}
	}()
	return out
}

// forwardEvents sends the watch events of the current endpoint to out, and returns the error that
// ended the watch.
func (e *Etcd) forwardEvents(ctx context.Context, prefix string, after cluster.Revision, out chan<- EventBatch) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	n := e.currentEndpoint.Load()
	end := e.endpoints[int(n)%len(e.endpoints)]
	if err := end.auth.ensureToken(ctx, end.client); err != nil {
		return classifyError(err).wrapError(ctx, readCall, err)
	}
	in := end.client.Watch(ctx, prefix, clientv3.WithPrefix(),
		clientv3.WithRev(int64(after)+1), clientv3.WithCreatedNotify())
	idle := watchIdleDetector{idleTimeout: e.watchIdleTimeout, timer: time.NewTimer(e.watchIdleTimeout)}
	defer idle.timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-idle.timer.C:
			if !idle.requestProgress(ctx, end.client) {
				e.currentEndpoint.CompareAndSwap(n, n+1)
				return fmt.Errorf("the watch received nothing from %s for %s", end.url, 2*e.watchIdleTimeout)
			}

		case resp, ok := <-in:
			idle.reset()
			events, err := parseWatchResponse(resp, ok, after)
			if err = end.auth.checkTokenError(err); err != nil {
				v := classifyError(err)
				if v.switchEndpoint {
					e.currentEndpoint.CompareAndSwap(n, n+1)
				}
				return v.wrapError(ctx, readCall, err)
			}

			if events.At == 0 {
				continue
			}
			after = events.At
			select {
			case out <- events:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// parseWatchResponse converts an etcd watch response to an EventBatch. The parameter after is the
// last revision that the watch has reported. The batch's At is 0 if there is nothing to report.
func parseWatchResponse(resp clientv3.WatchResponse, open bool, after cluster.Revision) (EventBatch, error) {
	if !open {
		return EventBatch{}, ErrClosed
	}
	if err := resp.Err(); err != nil {
		return EventBatch{}, err
	}
	switch {
	case resp.Created && resp.Header != nil && resp.Header.Revision > 0 && cluster.Revision(resp.Header.Revision) < after:
		// The store has not reached the requested revision, so the watch would wait forever.
		return EventBatch{}, fmt.Errorf("the store is at revision %d, but revision %d was seen earlier: the store is lagging or was recreated",
			resp.Header.Revision, after)
	case resp.Created:
		return EventBatch{}, nil
	case resp.IsProgressNotify():
		return EventBatch{At: max(after, cluster.Revision(resp.Header.Revision))}, nil
	}

	events := EventBatch{At: after}
	for _, ev := range resp.Events {
		rev := cluster.Revision(ev.Kv.ModRevision)
		events.At = max(events.At, rev)
		events.Changes = append(events.Changes, Event{
			KV:      KV{Key: string(ev.Kv.Key), Value: ev.Kv.Value, Rev: rev},
			Deleted: ev.Type == clientv3.EventTypeDelete,
		})
	}
	return events, nil
}

// watchIdleDetector detects an endpoint that has stopped responding. A watch on a frozen host looks
// like a watch without changes, so the detector requests a progress notification after some idle
// time.
type watchIdleDetector struct {
	idleTimeout       time.Duration
	timer             *time.Timer
	progressRequested bool
}

func (s *watchIdleDetector) reset() {
	s.progressRequested = false
	s.timer.Reset(s.idleTimeout)
}

// requestProgress requests a progress notification. It returns false if the request fails or if the
// previous request got no response.
func (s *watchIdleDetector) requestProgress(ctx context.Context, c *clientv3.Client) bool {
	if s.progressRequested {
		return false
	}
	s.progressRequested = true
	s.timer.Reset(s.idleTimeout)
	ctx, cancel := context.WithTimeout(ctx, s.idleTimeout)
	defer cancel()
	return c.RequestProgress(ctx) == nil
}
