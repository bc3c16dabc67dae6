// Package legacyhook translates a Baton hook event into the calls that another failover manager
// would have made, so that the operator's existing scripts run unchanged.
//
// It starts no processes. Only names, addresses and numbers are ever inserted into a shell command
// line.
package legacyhook

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// HookInput holds the fields of a hook's standard input that this package uses.
type HookInput struct {
	Cluster string           `json:"cluster"`
	Node    cluster.NodeName `json:"node"`
	When    string           `json:"when"`
	Phase   cluster.Phase    `json:"phase"`
	Epoch   cluster.Epoch    `json:"epoch"`
	From    cluster.NodeName `json:"from"`
	To      cluster.NodeName `json:"to"`
	Planned bool             `json:"planned"`
}

// Server is a database server as it is described to the old failover manager's scripts.
type Server struct {
	Node cluster.NodeName
	Host string // host name that the old tool used
	IP   netip.Addr
	Port int
}

func (s Server) port() string { return strconv.Itoa(s.Port) }

func (s Server) hostPort() string { return s.Host + ":" + s.port() }

// Event is a hook's input together with the servers of the cluster.
type Event struct {
	HookInput
	Servers []Server
}

// server returns the server of a node, or the zero Server if there is none.
func (e Event) server(name cluster.NodeName) Server {
	i := slices.IndexFunc(e.Servers, func(s Server) bool { return s.Node == name })
	if i < 0 || name == "" {
		return Server{}
	}
	return e.Servers[i]
}

// changesPrimary reports whether the primary role moves to another node. It returns false at
// cluster bootstrap and when a switchover is rolled back.
func (e Event) changesPrimary() bool { return e.From != "" && e.From != e.To }

// joinOtherServers formats every server except the excluded one, and joins the results with commas.
func (e Event) joinOtherServers(excluded cluster.NodeName, format func(Server) string) string {
	var all []string
	for _, s := range e.Servers {
		if s.Node != excluded {
			all = append(all, format(s))
		}
	}
	return strings.Join(all, ",")
}

// ScriptCall is one invocation of a script.
type ScriptCall struct {
	Args []string
	Env  []string // variables added to the hook's environment
	// Background means that the hook does not wait for the script.
	Background bool
	// AllowedExitCode is a non-zero exit code that also counts as success.
	AllowedExitCode int
	// AbortOnFailure means that the remaining calls are skipped if this one fails.
	AbortOnFailure bool
}

// shellCommand returns a command that runs script in a shell with args appended. script may contain
// its own arguments.
func shellCommand(script string, args ...string) []string {
	return append([]string{"sh", "-c", script + ` "$@"`, "sh"}, args...)
}

// ReplicationManagerScriptCalls returns the invocation of replication-manager's failover-pre-script or
// failover-post-script.
func ReplicationManagerScriptCalls(e Event, script string) []ScriptCall {
	if !e.changesPrimary() {
		return nil
	}
	kind := "failover"
	if e.Planned {
		kind = "switchover"
	}
	// The two empty arguments between the ports and the kind are the MaxScale names of the servers.
	from, to := e.server(e.From), e.server(e.To)
	return []ScriptCall{{Args: []string{script, from.Host, to.Host, from.port(), to.port(), "", "", kind}}}
}

// KeepalivedOptions holds the instance, group and priority that are passed to keepalived scripts.
type KeepalivedOptions struct {
	Instance, Group string
	Priority        string
}

// ScriptCalls returns the invocations of notify, notify_master or notify_backup on the node that
// gains the primary role and on the node that loses it.
func (k KeepalivedOptions) ScriptCalls(e Event, keyword, script string) []ScriptCall {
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
		return []ScriptCall{{Args: shellCommand(script, kind, name, state, cmp.Or(k.Priority, "100"))}}
	case keyword == "notify_"+strings.ToLower(state):
		return []ScriptCall{{Args: shellCommand(script)}}
	}
	return nil
}
