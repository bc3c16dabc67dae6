package cluster

import (
	"fmt"
	"strings"
)

// Isolation describes what separates a database server from its agent, as a container does. Each
// field is a description for the operator, and is empty if the two share that resource.
type Isolation struct {
	// Network is set if the server is not known to be in the agent's network namespace. The firewall
	// gate then does not block its clients.
	Network string `json:"network,omitempty"`
	// Data is set if the server's data and logs are not known to be at the same paths for the agent.
	Data string `json:"data,omitempty"`
	// Options is set if the server reads other option files than the agent. An image may have its own
	// files, if they include a directory of the host.
	Options string `json:"options,omitempty"`
}

// The remedies for an isolated server.
const (
	SharedNetworkRemedy = "run Baton as root on the host, and the server on the host or with host networking: replace `ports:` with `network_mode: host`, or `-p` with `--network host` (docs/start/containers.md)"
	SharedFilesRemedy   = "run Baton as root on the host, and give the server the host's files at the same paths (docs/start/containers.md)"
)

// DescribeFiles describes the files that the server and the agent do not share, or returns "".
func (i Isolation) DescribeFiles() string { return strings.Trim(i.Data+"; "+i.Options, "; ") }

// WhyCannotCopyData returns why the agent of n must not replace the files of its
// server, or "" if it may.
func (i Isolation) WhyCannotCopyData(n NodeName) string {
	if i.Data == "" {
		return ""
	}
	return fmt.Sprintf("a reclone could use the wrong directory on %s, because %s: %s", n, i.Data, SharedFilesRemedy)
}
