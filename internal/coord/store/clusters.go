package store

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxPrefixesPerRead limits the number of key prefixes in one read. By default, etcd allows 128
// operations in a transaction.
const maxPrefixesPerRead = 100

// ListClusters returns the name of every cluster in a shared store, with the state that its nodes
// have published. It omits a node whose state it cannot decode, but never a cluster.
func ListClusters(ctx context.Context, b Backend) (map[string][]cluster.Fact, error) {
	keys, err := b.Keys(ctx, rootPrefix)
	if err != nil {
		return nil, fmt.Errorf("list the clusters: %w", err)
	}
	all := map[string][]cluster.Fact{}
	for _, kv := range keys {
		if name, rest := splitKey(kv.Key); rest == clusterRecordKey || strings.HasPrefix(rest, nodeFactsPrefix) {
			all[name] = nil
		}
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(all)), maxPrefixesPerRead) {
		var prefixes []string
		for _, name := range names {
			prefixes = append(prefixes, New(b, name, Options{}).fullKey(nodeFactsPrefix))
		}
		facts, _, err := b.List(ctx, prefixes...)
		if err != nil {
			return nil, fmt.Errorf("list the nodes of the clusters: %w", err)
		}
		for _, kv := range facts {
			if f, err := cluster.DecodeFact(kv.Value); err == nil {
				name, _ := splitKey(kv.Key)
				all[name] = append(all[name], f)
			}
		}
	}
	return all, nil
}

// splitKey returns the cluster that a key belongs to, and the key relative to that cluster's prefix.
func splitKey(key string) (name, rest string) {
	name, rest, _ = strings.Cut(strings.TrimPrefix(key, rootPrefix), "/")
	return name, rest
}
