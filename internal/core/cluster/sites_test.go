package cluster

import (
	"slices"
	"strings"
	"testing"
)

func TestSelectAckSet_MakesCommitsReachAnotherSite(t *testing.T) {
	// Nodes are named after their sites: a1 and a2 are at site a. Nodes whose name starts with n
	// have no site.
	all := func(names string) (nodes []NodeName) {
		for n := range strings.FieldsSeq(names) {
			nodes = append(nodes, NodeName(n))
		}
		return nodes
	}

	for name, tt := range map[string]struct {
		nodes string
		acks  int
		able  string
		want  string // the ack set if a1 is primary
	}{
		"only replicas at other sites":             {"a1 a2 b1 b2", 1, "a2 b1 b2", "b1 b2"},
		"no replica at another site is able":       {"a1 a2 a3 b1", 1, "a2 a3", "a2 a3"},
		"two acks allow one local replica":         {"a1 a2 a3 b1", 2, "a2 a3 b1", "a2 b1"},
		"all replicas at other sites are included": {"a1 a2 b1 b2 c1", 2, "a2 b1 b2 c1", "a2 b1 b2 c1"},
		"the other site has only a witness":        {"a1 a2 wb", 1, "a2", "a2"},
		"one site":                                 {"a1 a2 a3", 1, "a2 a3", "a2 a3"},
		"nodes without a site count as remote":     {"a1 a2 n1 n2", 1, "a2 n1 n2", "n1 n2"},
	} {
		s := Settings{Durability: Lossless, AcrossSites: true, Acks: tt.acks}
		for _, n := range all(tt.nodes) {
			node := Node{Name: n, Role: DataRole, Site: string(n[:1])}
			switch node.Site {
			case "n":
				node.Site = ""
			case "w":
				node.Site, node.Role = "b", WitnessRole
			}
			s.Nodes = append(s.Nodes, node)
		}

		SortNodes(s.Nodes)
		if got := s.SelectAckSet("a1", all(tt.able)); !slices.Equal(got, all(tt.want)) {
			t.Errorf("%s: got ack set %v, want %s", name, got, tt.want)
		}
		for _, off := range []func(*Settings){func(s *Settings) { s.AcrossSites = false },
			func(s *Settings) { s.Durability = Async }} {
			without := s
			off(&without)
			if got := without.SelectAckSet("a1", all(tt.able)); !slices.Equal(got, all(tt.able)) {
				t.Errorf("%s, without cross-site acks: got ack set %v, want %s", name, got, tt.able)
			}
		}
	}
}
