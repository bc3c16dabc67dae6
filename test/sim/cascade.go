package sim

import (
	"fmt"
	"math/rand/v2"
)

// assignCascadingReplica makes the last data node of some large clusters a cascading replica of the
// node before it. It uses its own random generator, and returns text for the description of the run.
func (w *world) assignCascadingReplica(seed uint64) string {
	data := w.settings.DataNodes()
	if len(data) < 4 || rand.New(rand.NewPCG(seed, 0xca5cade)).IntN(4) != 0 {
		return ""
	}
	n := &w.settings.Nodes[len(data)-1]
	n.NeverPromote, n.Follows = true, data[len(data)-2]
	return fmt.Sprintf(" (%s follows %s)", n.Name, n.Follows)
}
