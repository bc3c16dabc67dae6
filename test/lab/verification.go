package lab

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// WaitForAutomaticVerification waits until every active replica has run the comparison that follows
// an adoption or a rejoin. A test can then change a replica's data without a race with it.
func (l *Lab) WaitForAutomaticVerification(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	return WaitUntil(ctx, "the replicas have been compared with the primary", func(ctx context.Context) error {
		for _, n := range l.DataNodes() {
			st, err := l.Agents.Status(ctx, n)
			if err != nil {
				return err
			}
			for _, row := range st.Nodes {
				v := row.Verification
				if row.Name == st.Node && row.Name != st.Primary && row.Mode == cluster.ModeActive && v.Pending {
					return fmt.Errorf("the comparison of %s is pending: %+v", n, v)
				}
			}
		}
		return nil
	})
}
