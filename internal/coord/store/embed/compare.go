package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Differ says which members hold other data than most, or that they differ; nothing if none
// does, or if this member does not lead the store: its leader compares. It waits until ctx
// ends for members that lag, and passes over those that do not answer.
//
// (etcd can compare by itself, but then refuses every write of every member until somebody
// has looked: one bad disk would end all failovers.)
func (m *Member) Differ(ctx context.Context) (string, error) {
	if !m.IsLeader() {
		return "", nil
	}
	kv := m.etcd.Server.KV()
	rev := kv.Rev()
	own, _, err := kv.HashStorage().HashByRev(rev)
	if err != nil {
		return "", fmt.Errorf("sum up the store's data: %w", err)
	}

	if !clock.Waited(ctx, 100*time.Millisecond) { // so that the others are as far, and need not refuse
		return "", ctx.Err()
	}
	sums := map[uint32][]string{own.Hash: {string(m.opts.Self)}}
	for _, n := range m.opts.nodes() {
		if n == m.opts.Self {
			continue
		}
		hash, compacted, err := m.sumAt(ctx, n, rev)
		if err != nil || compacted != own.CompactRevision {
			continue // away, or it has forgotten more than we have: the next time
		}
		sums[hash] = append(sums[hash], string(n))
	}
	return odd(sums), nil
}

// sumAt is what another member has at a revision.
func (m *Member) sumAt(ctx context.Context, n cluster.NodeName, rev int64) (hash uint32, compacted int64, err error) {
	if m.peers.err != nil {
		return 0, 0, m.peers.err
	}
	for {
		got, err := etcdserver.HashByRev(ctx, m.etcd.Server.Cluster().ID(), m.peers.http, m.opts.peerURL(n), rev)
		if err == nil {
			return got.Hash, got.CompactRevision, nil
		}
		if !errors.Is(err, rpctypes.ErrFutureRev) {
			return 0, 0, err
		}
		if !clock.Waited(ctx, 10*time.Millisecond) {
			return 0, 0, ctx.Err()
		}
	}
}

// odd names those of whose kind there are the fewest; nothing if all are of one kind.
func odd(sums map[uint32][]string) string {
	if len(sums) < 2 {
		return ""
	}
	var groups [][]string
	for _, names := range sums {
		slices.Sort(names)
		groups = append(groups, names)
	}
	slices.SortFunc(groups, func(a, b []string) int {
		return cmp.Or(len(b)-len(a), strings.Compare(a[0], b[0]))
	})
	if len(groups[0]) == len(groups[1]) {
		return fmt.Sprintf("the members of %s hold different data", strings.Join(slices.Concat(groups...), " and "))
	}
	return fmt.Sprintf("the member of %s holds other data than those of %s",
		strings.Join(slices.Concat(groups[1:]...), " and "), strings.Join(groups[0], " and "))
}
