package decide

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// channelObstacle names the outside replication channels that keep a node from being a replica,
// and the statements that clear them; empty if there are none.
func (w World) channelObstacle(n cluster.NodeName) string {
	srv := w.fact(n).Server
	var channels, statements []string
	for _, c := range srv.Channels {
		if c.BlocksReplica() {
			channels = append(channels, c.String())
			statements = append(statements, c.UnblockStatements(srv.Flavor))
		}
	}
	if len(channels) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has %s, which Baton neither stops nor moves. Note its position and run on %[1]s: %[3]s; then set it up on the primary",
		n, strings.Join(channels, " and "), strings.Join(statements, "; "))
}
