package cluster

import "slices"

// IsCascading reports whether n is a cascading replica. Such a node is never promoted and does not
// acknowledge commits.
func (s Settings) IsCascading(n NodeName) bool {
	node, _ := s.Node(n)
	return node.Follows != ""
}

// NonCascadingDataNodes returns the sorted names of the data nodes that are not cascading replicas.
// Only these nodes may acknowledge commits.
func (s Settings) NonCascadingDataNodes() []NodeName {
	return slices.DeleteFunc(s.DataNodes(), s.IsCascading)
}

// IsValidSource reports whether replica n may replicate from source. The valid sources are the
// primary and, for a cascading replica, the node in Node.Follows.
func (s Settings) IsValidSource(n, source, primary NodeName) bool {
	node, _ := s.Node(n)
	return source == primary || source != "" && source == node.Follows
}
