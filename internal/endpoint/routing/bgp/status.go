package bgp

import (
	"fmt"
	"strings"
)

// StatusText implements endpoint.StatusReporter. It lists the routers to which each address has
// been advertised.
func (e *Endpoint) StatusText() string {
	advertised, err := e.advertisedNeighborsByAddress()
	if err != nil {
		return ""
	}
	var all []string
	for _, a := range e.options.Addresses {
		if routers := advertised[a]; len(routers) > 0 {
			all = append(all, fmt.Sprintf("advertised to %s: %s", strings.Trim(fmt.Sprint(routers), "[]"), a))
		}
	}
	return strings.Join(all, "; ")
}
