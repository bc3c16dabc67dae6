package timeline

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	routeCheckStepPrefix     = "seen-from "
	endpointStepPrefix       = "endpoint "
	endpointStatusStepPrefix = "seen-by "
	hookStepPrefix           = "hook "
)

// ClientRouteCheckStep returns the name of the timeline step in which node n checks which server the
// clients in its network reach. The step's detail is the result of the check. The step's duration
// includes the round trip to n.
func ClientRouteCheckStep(n cluster.NodeName) Step { return Step(routeCheckStepPrefix + n) }

// EndpointUpdateStep returns the name of the timeline step in which an endpoint is pointed to the new
// primary and verified. The step's detail is the status that the endpoint reports.
func EndpointUpdateStep(name string) Step { return Step(endpointStepPrefix + name) }

// EndpointStatusStep returns the name of the timeline step that records a later status of an
// updated endpoint, for example that a DNS resolver's cache has expired.
func EndpointStatusStep(name string) Step { return Step(endpointStatusStepPrefix + name) }

// HookStep returns the name of the timeline step in which a user-defined hook runs.
func HookStep(name string) Step { return Step(hookStepPrefix + name) }

func (s Step) isHook() bool { return strings.HasPrefix(string(s), hookStepPrefix) }

// isRoutingStep reports whether the step records the server to which clients are routed.
func (s Step) isRoutingStep() bool {
	return strings.HasPrefix(string(s), routeCheckStepPrefix) || strings.HasPrefix(string(s), endpointStepPrefix) ||
		strings.HasPrefix(string(s), endpointStatusStepPrefix)
}

// writeClientRouting writes the report section that shows, for each node and endpoint, which server
// clients were routed to.
func (t TextRenderer) writeClientRouting(b *strings.Builder, s Switch) {
	first := true
	for _, sp := range s.Spans {
		if !sp.Step.isRoutingStep() || sp.Detail == "" {
			continue
		}
		if first {
			t.writeHeading(b, "client routing")
			first = false
		}
		detail := ReplaceControlChars(sp.Detail)
		if sp.Outcome == OutcomeFailed {
			detail = "failed: " + detail
		}
		t.writeWrapped(b, fmt.Sprintf("  %s: ", ReplaceControlChars(string(sp.Step))), detail)
	}
}
