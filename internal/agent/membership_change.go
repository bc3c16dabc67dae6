package agent

import (
	"context"
	"slices"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// changeNodes proposes cluster settings with a changed list of nodes. Unresponsive nodes receive
// the change when they return. Nodes that are being removed are not asked to validate it.
func (a *Agent) changeNodes(ctx context.Context, by, why string, removed []cluster.NodeName,
	change func([]config.Node) []config.Node) error {
	skipped := append(slices.Clone(removed), a.unresponsiveNodes()...)
	slices.Sort(skipped)
	nodes := change(slices.Clone(a.activeConfig().config.Nodes))
	const mayRedirect = true // a new node has a certificate from the cluster's CA
	_, err := a.proposeSettings(ctx, by, api.SettingsChangeRequest{Why: why, Without: slices.Compact(skipped)}, mayRedirect,
		func(text string, _ []config.Shared) (string, error) { return config.SetSharedNodes(text, nodes) })
	return err
}
