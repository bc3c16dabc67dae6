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

// maxDeletesPerWrite limits how many old history epochs or shared documents one write deletes,
// because etcd allows only 128 operations per transaction.
const maxDeletesPerWrite = 64

// A NodeHistory is one node's timeline of one epoch, encoded by package timeline.
type NodeHistory struct {
	Epoch cluster.Epoch
	Node  cluster.NodeName
	Value []byte
}

// PutHistory writes a node's history of an epoch. The same transaction deletes the epochs that
// exceed the retention limit.
func (s *Store) PutHistory(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName, value []byte) error {
	wrap := func(err error) error {
		return fmt.Errorf("write the history of epoch %d of cluster %s: %w", epoch, s.cluster, err)
	}
	kept, err := s.HistoryEpochs(ctx)
	if err != nil {
		return wrap(err)
	}
	if value == nil {
		value = []byte{}
	}
	ops := []Op{{Key: s.fullKey(historyKey(epoch, node)), Value: value}}
	for _, old := range s.epochsToPrune(kept, epoch) {
		ops = append(ops, Op{Key: s.fullKey(historyKey(old, "")), Prefix: true})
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
	if len(kept) <= s.opts.HistoryEpochs {
		return nil
	}
	old := kept[:min(len(kept)-s.opts.HistoryEpochs, maxDeletesPerWrite)]
	return slices.DeleteFunc(slices.Clone(old), func(e cluster.Epoch) bool { return e == epoch })
}

// HistoryEpochs returns the epochs for which any node has written history, in ascending order.
func (s *Store) HistoryEpochs(ctx context.Context) ([]cluster.Epoch, error) {
	kvs, err := s.backend.Keys(ctx, s.fullKey(historyPrefix))
	if err != nil {
		return nil, fmt.Errorf("list the history of cluster %s: %w", s.cluster, err)
	}
	var epochs []cluster.Epoch
	for _, kv := range kvs {
		if p, ok := s.parseNodeHistory(kv); ok {
			epochs = append(epochs, p.Epoch)
		}
	}
	slices.Sort(epochs)
	return slices.Compact(epochs), nil
}

// History returns the stored timelines of all nodes and epochs, sorted by epoch and node.
func (s *Store) History(ctx context.Context) ([]NodeHistory, error) {
	kvs, _, err := s.backend.List(ctx, s.fullKey(historyPrefix))
	if err != nil {
		return nil, fmt.Errorf("read the history of cluster %s: %w", s.cluster, err)
	}
	var all []NodeHistory
	for _, kv := range kvs {
		if p, ok := s.parseNodeHistory(kv); ok {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b NodeHistory) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Node, b.Node))
	})
	return all, nil
}

// parseNodeHistory converts kv to a NodeHistory. It returns false if the key is not a history key.
func (s *Store) parseNodeHistory(kv KV) (NodeHistory, bool) {
	rest, ok := strings.CutPrefix(kv.Key, s.fullKey(historyPrefix))
	if !ok {
		return NodeHistory{}, false
	}
	number, node, ok := strings.Cut(rest, "/")
	epoch, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil || node == "" {
		return NodeHistory{}, false
	}
	return NodeHistory{Epoch: cluster.Epoch(epoch), Node: cluster.NodeName(node), Value: kv.Value}, true
}
