// Package legacyhook answers how another failover manager would have called a person's script
// at a moment at which Baton runs a hook, so that the script runs unchanged.
//
// It starts nothing. The rule that must not be broken: whatever becomes part of a shell's
// command line is made of names, addresses and numbers alone.
package legacyhook

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Moment is what a hook is told on its standard input, as far as it matters here.
type Moment struct {
	Cluster string           `json:"cluster"`
	Node    cluster.NodeName `json:"node"`
	Phase   cluster.Phase    `json:"phase"`
	Epoch   cluster.Epoch    `json:"epoch"`
	From    cluster.NodeName `json:"from"`
	To      cluster.NodeName `json:"to"`
	Planned bool             `json:"planned"`
}

// Server is one as scripts know it.
type Server struct {
	Node cluster.NodeName
	Host string // what the old tool called its host
	IP   netip.Addr
	Port int
}

func (s Server) port() string { return strconv.Itoa(s.Port) }

func (s Server) hostPort() string { return s.Host + ":" + s.port() }

// Event is a moment with the servers of the cluster.
type Event struct {
	Moment
	Servers []Server
}

// server is that of a node; without a name if there is none.
func (e Event) server(name cluster.NodeName) Server {
	i := slices.IndexFunc(e.Servers, func(s Server) bool { return s.Node == name })
	if i < 0 || name == "" {
		return Server{}
	}
	return e.Servers[i]
}

// moves reports whether the role goes from one node to another: it does not when a cluster
// begins, nor when a planned switch is called off.
func (e Event) moves() bool { return e.From != "" && e.From != e.To }

// others are the hosts of all servers but one.
func (e Event) others(but cluster.NodeName, text func(Server) string) string {
	var all []string
	for _, s := range e.Servers {
		if s.Node != but {
			all = append(all, text(s))
		}
	}
	return strings.Join(all, ",")
}

// Call is one start of a script.
type Call struct {
	Args []string
	Env  []string // besides the hook's own
	// Background says that nobody waits for it.
	Background bool
	// Proceed is an exit code that is no failure, either.
	Proceed int
	// Last says that nothing is called after it if it fails.
	Last bool
}

// withArguments has a shell run a script that may have arguments of its own, and adds some.
func withArguments(script string, args ...string) []string {
	return append([]string{"sh", "-c", script + ` "$@"`, "sh"}, args...)
}

// ReplicationManager calls failover-pre-script and failover-post-script.
func ReplicationManager(e Event, script string) []Call {
	if !e.moves() {
		return nil
	}
	kind := "failover"
	if e.Planned {
		kind = "switchover"
	}
	// Between the ports and the kind stand the names that MaxScale gave both.
	from, to := e.server(e.From), e.server(e.To)
	return []Call{{Args: []string{script, from.Host, to.Host, from.port(), to.port(), "", "", kind}}}
}

// Keepalived is what its scripts are told of themselves.
type Keepalived struct {
	Instance, Group string
	Priority        string
}

// Keepalived calls notify, notify_master and notify_backup on the node that gets the role
// and on the one that loses it.
func (k Keepalived) Calls(e Event, keyword, script string) []Call {
	state := ""
	switch {
	case e.From == e.To:
	case e.Node == e.To:
		state = "MASTER"
	case e.Node == e.From:
		state = "BACKUP"
	}
	kind, name := "INSTANCE", k.Instance
	if k.Group != "" {
		kind, name = "GROUP", k.Group
	}
	switch {
	case state == "":
		return nil
	case keyword == "notify":
		return []Call{{Args: withArguments(script, kind, name, state, cmp.Or(k.Priority, "100"))}}
	case keyword == "notify_"+strings.ToLower(state):
		return []Call{{Args: withArguments(script)}}
	}
	return nil
}
