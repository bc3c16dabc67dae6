package decide

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// QualifySiteForecast returns the forecast for the loss of a site, given the forecast for the loss of
// the nodes that are configured there. The outcome is unknown while a data node has no site, because
// that node may be lost too.
func QualifySiteForecast(s cluster.Settings, f cluster.LossForecast) cluster.LossForecast {
	missing := s.DataNodesWithoutSite()
	if len(missing) == 0 {
		return f
	}
	return cluster.LossForecast{Nodes: f.Nodes, Outcome: cluster.LossUnknown, MayLoseWrites: !s.Service,
		Reasons: []cluster.ReadinessReason{{Reason: cluster.SiteMissing, Detail: fmt.Sprintf("the site of %s is not configured", formatNames(missing))}}}
}
