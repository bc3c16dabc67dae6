package cluster

import "hash/fnv"

// FallbackServerID returns the server_id that Baton gives to the server of n when another node has
// the same server_id. The result depends only on the cluster name and the node name, and is far
// above the values in common use.
func (s Settings) FallbackServerID(n NodeName) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s.Cluster + "/" + string(n))) // writing to a hash never fails
	return 1<<30 | h.Sum32()>>2
}
