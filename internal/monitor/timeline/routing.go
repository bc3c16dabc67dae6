package timeline

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	seenFromPrefix = "seen-from "
	endpointPrefix = "endpoint "
	seenByPrefix   = "seen-by "
	hookPrefix     = "hook "
)

// SeenFromStep returns the step in which node n checks, as any neighbour would, where clients are
// routed. The step's detail is the result, and its duration includes the request to n.
func SeenFromStep(n cluster.NodeName) Step { return Step(seenFromPrefix + n) }

// EndpointStep returns the step in which an endpoint is pointed to the new primary and verified.
// The step's detail is the endpoint's own status.
func EndpointStep(name string) Step { return Step(endpointPrefix + name) }

// SeenByStep returns the step for a status that an endpoint reports after it was updated, for
// example that a resolver's cache has expired.
func SeenByStep(name string) Step { return Step(seenByPrefix + name) }

// HookStep returns the step in which a user-defined hook runs.
func HookStep(name string) Step { return Step(hookPrefix + name) }

func (s Step) isHook() bool { return strings.HasPrefix(string(s), hookPrefix) }

// isRoutingStep reports whether a step records where clients were observed to be routed.
func (s Step) isRoutingStep() bool {
	return strings.HasPrefix(string(s), seenFromPrefix) || strings.HasPrefix(string(s), endpointPrefix) ||
		strings.HasPrefix(string(s), seenByPrefix)
}

// writeClientRouting writes where each observer saw clients being routed.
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
		detail := Sanitize(sp.Detail)
		if sp.Outcome == Failed {
			detail = "failed: " + detail
		}
		t.writeWrapped(b, fmt.Sprintf("  %s: ", Sanitize(string(sp.Step))), detail)
	}
}
