package cluster

import "slices"

// IsCascading reports whether n is a cascading replica. Such a node is never promoted and does not
// acknowledge commits.
func (s Settings) IsCascading(n NodeName) bool {
	node, _ := s.Node(n)
	return node.Follows != ""
}

// NonCascadingDataNodes returns the data nodes that may be in the ack set, sorted.
func (s Settings) NonCascadingDataNodes() []NodeName {
	return slices.DeleteFunc(s.DataNodes(), s.IsCascading)
}

// IsValidSource reports whether replica n may replicate from source: that is the primary, or the
// node that n follows.
func (s Settings) IsValidSource(n, source, primary NodeName) bool {
	node, _ := s.Node(n)
	return source == primary || source != "" && source == node.Follows
}
