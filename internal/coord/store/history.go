package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxDeletesPerWrite limits how many old epochs or notes one write deletes, because etcd allows
// only 128 operations per transaction.
const maxDeletesPerWrite = 64

// A HistoryPart is one node's timeline of one epoch, encoded by package timeline.
type HistoryPart struct {
	Epoch cluster.Epoch
	Node  cluster.NodeName
	Value []byte
}

// PutHistory writes a node's history of an epoch. The same transaction deletes the epochs that
// exceed the retention limit.
func (s *Store) PutHistory(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName, value []byte) error {
	wrap := func(err error) error {
		return fmt.Errorf("write the history of epoch %d of %s: %w", epoch, s.cluster, err)
	}
	kept, err := s.HistoryEpochs(ctx)
	if err != nil {
		return wrap(err)
	}
	if value == nil {
		value = []byte{}
	}
	ops := []Op{{Key: s.key(historyKey(epoch, node)), Value: value}}
	for _, old := range s.epochsToPrune(kept, epoch) {
		ops = append(ops, Op{Key: s.key(historyKey(old, "")), Prefix: true})
	}
	if _, err := s.backend.Commit(ctx, nil, ops); err != nil {
		return wrap(err)
	}
	return nil
}

// epochsToPrune returns the epochs that exceed the retention limit after epoch is added, oldest
// first.
func (s *Store) epochsToPrune(kept []cluster.Epoch, epoch cluster.Epoch) []cluster.Epoch {
	if !slices.Contains(kept, epoch) {
		kept = append(kept, epoch)
		slices.Sort(kept)
	}
	if len(kept) <= s.opts.KeepHistory {
		return nil
	}
	old := kept[:min(len(kept)-s.opts.KeepHistory, maxDeletesPerWrite)]
	return slices.DeleteFunc(slices.Clone(old), func(e cluster.Epoch) bool { return e == epoch })
}

// HistoryEpochs returns the epochs for which any node has written history, in ascending order.
func (s *Store) HistoryEpochs(ctx context.Context) ([]cluster.Epoch, error) {
	kvs, err := s.backend.Keys(ctx, s.key(historyDir))
	if err != nil {
		return nil, fmt.Errorf("list the history of %s: %w", s.cluster, err)
	}
	var epochs []cluster.Epoch
	for _, kv := range kvs {
		if p, ok := s.parseHistoryPart(kv); ok {
			epochs = append(epochs, p.Epoch)
		}
	}
	slices.Sort(epochs)
	return slices.Compact(epochs), nil
}

// History returns the history parts of all epochs, sorted by epoch and node.
func (s *Store) History(ctx context.Context) ([]HistoryPart, error) {
	kvs, _, err := s.backend.List(ctx, s.key(historyDir))
	if err != nil {
		return nil, fmt.Errorf("read the history of %s: %w", s.cluster, err)
	}
	var all []HistoryPart
	for _, kv := range kvs {
		if p, ok := s.parseHistoryPart(kv); ok {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b HistoryPart) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Node, b.Node))
	})
	return all, nil
}

// parseHistoryPart converts kv to a HistoryPart. It returns false if the key is not a history key.
func (s *Store) parseHistoryPart(kv KV) (HistoryPart, bool) {
	rest, ok := strings.CutPrefix(kv.Key, s.key(historyDir))
	if !ok {
		return HistoryPart{}, false
	}
	number, node, ok := strings.Cut(rest, "/")
	epoch, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil || node == "" {
		return HistoryPart{}, false
	}
	return HistoryPart{Epoch: cluster.Epoch(epoch), Node: cluster.NodeName(node), Value: kv.Value}, true
}
