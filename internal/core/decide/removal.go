package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Voters are the members of the store that the nodes have; the zero value if it is
// somebody else's.
type Voters struct {
	All     int
	Answer  int  // of them
	Member  bool // the node that is to go is one
	Answers bool // and it answers
}

// Removal is what the cluster would be like without a node.
type Removal struct {
	Refused string   // why that cannot be, whatever a person says
	Against []string // why it should not be: a person has to insist
	Means   []string
}

// WithoutNode thinks the removal of a node through.
func WithoutNode(w World, n cluster.NodeName, v Voters, now cluster.Instant) Removal {
	node, known := w.Settings.Node(n)
	if !known {
		return Removal{Refused: fmt.Sprintf("%q is no node of this cluster; there are %s", n, list(w.names()))}
	}
	left := w.Settings
	left.Nodes = slices.DeleteFunc(slices.Clone(left.Nodes), func(o cluster.Node) bool { return o.Name == n })
	r := w.Record
	switch {
	case n == r.Primary:
		return Removal{Refused: fmt.Sprintf("%s is the primary: hand the role over first (baton switchover)", n)}
	case w.RecordRev != 0 && r.Phase != cluster.PhaseSteady:
		return Removal{Refused: fmt.Sprintf("a switch is going on (%s at epoch %d): wait for it to end", r.Phase, r.Epoch)}
	case len(left.Nodes) < 3:
		return Removal{Refused: fmt.Sprintf("%d nodes would be left, and when one of them is lost nobody could write: add another one first; a witness will do", len(left.Nodes))}
	case len(left.DataNodes()) < 2:
		return Removal{Refused: fmt.Sprintf("only %s would have a server, so nobody could take over from it: add another data node first",
			list(left.DataNodes()))}
	}

	out := Removal{Means: []string{Losses(left)}}
	against := func(format string, args ...any) { out.Against = append(out.Against, fmt.Sprintf(format, args...)) }
	if v.All > 0 {
		all, answer := v.All, v.Answer
		if v.Member {
			all--
		}
		if v.Answers {
			answer--
		}
		if answer < all/2+1 {
			against("only %d of the %d other members of the store answer, which is no majority: nobody could write", answer, all)
		}
	}
	if node.Role == cluster.WitnessRole || r.Primary == "" {
		return out
	}

	successor := func(o cluster.NodeName) bool {
		other, _ := left.Node(o)
		return o != r.Primary && !other.NeverPromote && w.follows(o, now) && r.MaintenanceOf(o) == nil
	}
	if !slices.ContainsFunc(left.DataNodes(), successor) {
		against("nobody else could take over from %s now: no other replica follows it that may become primary", r.Primary)
	}
	acks := r.CurrentAckQuorum().Members
	if slices.Contains(acks, n) && len(acks) == 1 {
		if w.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait {
			out.Refused = fmt.Sprintf("%s alone acknowledges what %s commits, and without it commits would wait for ever: bring another replica back first", n, r.Primary)
		} else {
			against("%s alone acknowledges what %s commits: without it, writes that clients saw acknowledged are lost with %s",
				n, r.Primary, r.Primary)
		}
	}
	return out
}

// Losses says how many nodes a cluster may lose at the same time.
func Losses(s cluster.Settings) string {
	all := len(s.Nodes)
	may := (all - 1) / 2
	text := fmt.Sprintf("of %d nodes, %d may fail at the same time", all, may)
	if all%2 == 0 {
		text += fmt.Sprintf(", as of %d: one more, which may be a witness, lets %d fail", all-1, may+1)
	}
	return text
}

// CountsOn says why the record still needs a node; nothing if it does not.
func CountsOn(r cluster.Record, n cluster.NodeName) string {
	for _, q := range r.Quorums {
		if slices.Contains(q.Members, n) {
			return fmt.Sprintf("%s has yet to leave it out of those who acknowledge", r.Primary)
		}
		if q.Primary == n {
			return fmt.Sprintf("the first write of %s's term has yet to be acknowledged", r.Primary)
		}
	}
	if r.Joining == n {
		return fmt.Sprintf("%s has yet to leave it out of those who acknowledge", r.Primary)
	}
	if r.Rejoin != nil && r.Rejoin.Node == n {
		return fmt.Sprintf("its %s has to end, or be called off (baton rejoin %s --hold)", r.Rejoin, n)
	}
	return ""
}

func (w World) names() (all []cluster.NodeName) {
	for _, n := range w.Settings.Nodes {
		all = append(all, n.Name)
	}
	return all
}
