package node

// HooksSaid takes in what came of the hooks that a request waited for: why it may not
// begin; empty: it may. What they said of requests that are gone is forgotten.
func (n *Node) HooksSaid(request, why string) {
	said := map[string]string{} // a new one, for people may be reading the other
	for _, q := range n.Board.Asked() {
		if before, known := n.Hooks.Results[q.Value.ID]; known {
			said[q.Value.ID] = before
		}
	}
	said[request] = why
	n.Hooks.Results = said
}
