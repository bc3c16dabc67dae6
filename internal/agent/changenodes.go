package agent

import (
	"context"
	"slices"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// changeNodes gives the cluster other nodes. Those that are away learn of it when they are
// back; one that is to go is not asked.
func (a *Agent) changeNodes(ctx context.Context, by, why string, gone []cluster.NodeName,
	change func([]config.Node) []config.Node) error {
	away := append(slices.Clone(gone), a.away()...)
	slices.Sort(away)
	nodes := change(slices.Clone(a.inForce().config.Nodes))
	const mayRedirect = true // a new node has a certificate of the cluster's authority
	_, err := a.proposeSettings(ctx, by, api.SettingsAsk{Why: why, Without: slices.Compact(away)}, mayRedirect,
		func(text string, _ []config.Shared) (string, error) { return config.SetSharedNodes(text, nodes) })
	return err
}
