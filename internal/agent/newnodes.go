package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/ops/join"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
)

// invitationsKind is that of the notes with the nodes that may join, by name.
const invitationsKind = "invitations"

// guests says whether any host may come without a certificate. The store is asked for it at
// most once a second, whoever knocks.
type guests struct {
	mu       sync.Mutex
	asked    cluster.Instant
	expected bool
}

const askGuestsEvery = time.Second

func (a *Agent) expectsGuests(ctx context.Context) bool {
	g := &a.guests
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := clock.Now(); g.asked == 0 || now.Sub(g.asked) >= askGuestsEvery {
		all, err := a.invitations(ctx)
		if err != nil {
			return true // an agent that begins, say: whoever comes is told so
		}
		g.asked, g.expected = now, len(all) > 0
	}
	return g.expected
}

// invitations are those that are good now, by node.
func (a *Agent) invitations(ctx context.Context) (map[cluster.NodeName]join.Invitation, error) {
	all, err := notes{a}.Notes(ctx, invitationsKind)
	if err != nil {
		return nil, err
	}
	good := map[cluster.NodeName]join.Invitation{}
	for name, b := range all {
		i, err := join.Decode(b)
		if err != nil {
			a.Log.Warn("an invitation cannot be read", "of", name, "err", err)
			continue
		}
		if !i.Expired(a.Wall()) && !a.takesPart(i.Node.Name) {
			good[i.Node.Name] = i
		}
	}
	return good, nil
}

// takesPart reports whether a node belongs to the cluster and its agent has been heard of: its
// invitation is used up.
func (a *Agent) takesPart(n cluster.NodeName) bool {
	snap, _ := a.live.Snapshot()
	_, in := snap.Settings.Node(n)
	_, heard := snap.Facts[n]
	return in && heard
}

func refused(status int, mend, format string, args ...any) error {
	return &api.Error{Status: status, Message: fmt.Sprintf(format, args...), Mend: mend}
}

// Nodes implements api.Agent.
func (a *Agent) Nodes(ctx context.Context) ([]api.NodeInfo, error) {
	open, err := a.invitations(ctx)
	if err != nil {
		return nil, unavailable(err)
	}
	all := []api.NodeInfo{}
	for _, n := range a.inForce().config.Nodes {
		row := api.NodeInfo{Name: n.Name, Role: n.Role, Address: n.Address.String(), Site: n.Site, State: api.NodeMember}
		if i, joins := open[n.Name]; joins {
			row.State, row.Expires = api.NodeJoining, i.Expires
			delete(open, n.Name)
		}
		all = append(all, row)
	}
	for _, n := range slices.Sorted(maps.Keys(open)) {
		i := open[n]
		row := api.NodeInfo{Name: n, Role: i.Node.Role, Address: i.Address.String(), Site: i.Node.Site,
			State: api.NodeInvited, Expires: i.Expires}
		if i.Host != "" {
			row.State = api.NodeJoining
		}
		all = append(all, row)
	}
	return all, nil
}

// AddNode implements api.Agent.
func (a *Agent) AddNode(ctx context.Context, name cluster.NodeName, asked api.NewNode, lasts time.Duration) (
	api.InvitedNode, error) {
	made := api.InvitedNode{Node: name}
	c := a.inForce().config
	addr, err := netip.ParseAddr(strings.TrimSpace(asked.Address))
	n := config.Node{Name: name, Role: cmp.Or(asked.Role, cluster.DataRole), Address: addr.Unmap(), Site: asked.Site,
		Prefer: asked.Prefer, Never: asked.Never}
	switch there, is := c.NodeNamed(name); {
	case a.link == nil:
		return made, refused(http.StatusConflict, "add tls: to the files of all nodes", "the agents have no certificates, by which a new node could be let in")
	case is:
		return made, refused(http.StatusConflict, fmt.Sprintf("take another name; or, if its host is gone for good, run `baton node remove %s` first", name),
			"%s (%s) is a node of this cluster already", name, there.Address)
	case err != nil:
		return made, refused(http.StatusBadRequest, "write one, such as "+string(name)+"=10.0.0.14", "%q is no IP address", asked.Address)
	case n.Role != cluster.DataRole && n.Role != cluster.WitnessRole:
		return made, refused(http.StatusBadRequest, "use data or witness", "%q is no role", n.Role)
	}

	own := join.Pair{Cert: []byte(asked.Cert), Key: []byte(asked.Key)}
	bundle, found := join.Files(c, n, own)
	if bad := found.Errors(); len(bad) > 0 {
		return made, refused(http.StatusBadRequest, "", "%s cannot be a node of this cluster: %s", name, oneLineEach(bad))
	}
	made.Notes = a.notesOn(ctx, c, n, bundle, found)
	if asked.DryRun {
		return made, nil
	}
	if err := a.identity.Signed(own.Cert, own.Key, string(name), n.Address, a.Wall()); err != nil {
		return made, refused(http.StatusBadRequest, "", "%v", err)
	}

	secret := join.NewSecret()
	i, err := join.New(secret, cluster.Node{Name: name, Role: n.Role, Site: n.Site, Preference: n.Prefer, NeverPromote: n.Never},
		n.Address, own, auth.Of(ctx).Name, a.Wall(), lasts)
	if err != nil {
		return made, err
	}
	if err := a.putInvitation(ctx, i); err != nil {
		return made, unavailable(err)
	}
	word := join.Word{Secret: secret, Authority: a.identity.Fingerprint(), At: a.doors(c, n.Role)}
	made.Invitation, made.Expires = word.String(), i.Expires
	if asked.File {
		bundle.Word = made.Invitation
		if made.File, err = a.dressed(bundle).Encode(); err != nil {
			return made, err
		}
	}
	return made, nil
}

func oneLineEach(found config.Findings) string {
	var all []string
	for _, f := range found {
		all = append(all, f.String())
	}
	return strings.Join(all, "\n  ")
}

func (a *Agent) putInvitation(ctx context.Context, i join.Invitation) error {
	b, err := json.Marshal(i)
	if err != nil {
		return err
	}
	a.guests.mu.Lock()
	a.guests.asked = 0 // this node expects somebody from now on
	a.guests.mu.Unlock()
	return notes{a}.PutNote(ctx, invitationsKind, string(i.Node.Name), b, 0)
}

// doors are the agents that let a node in, this one first: for one with a server, those that
// have its passwords.
func (a *Agent) doors(c *config.Config, role cluster.Role) []netip.AddrPort {
	all := []netip.AddrPort{c.Link(c.Self())}
	for _, n := range c.Nodes {
		if n.Name != c.Node && (role == cluster.WitnessRole || n.Role == cluster.DataRole) && len(all) < 5 {
			all = append(all, c.Link(n))
		}
	}
	return all
}

// dressed adds what the new host compares itself with.
func (a *Agent) dressed(b join.Bundle) join.Bundle {
	snap, _ := a.live.Snapshot()
	b.Build, b.Primary = a.Build, snap.Facts[snap.Record.Primary].Value.Server.Version
	return b
}

// notesOn is what a person should know before a new node joins.
func (a *Agent) notesOn(ctx context.Context, c *config.Config, n config.Node, b join.Bundle, found config.Findings) []string {
	s := c.Settings()
	s.Nodes = append(s.Nodes, cluster.Node{Name: n.Name, Role: n.Role})
	all := []string{decide.DescribeFaultTolerance(s)}
	_, now := config.Load(c.File)
	for _, f := range found {
		known := slices.ContainsFunc(now, func(o config.Finding) bool { return o.What == f.What })
		if !known && !strings.Contains(f.What, "voters survive") { // which Losses has said
			all = append(all, f.What+": "+f.Mend)
		}
	}
	if why := silentAt(ctx, c.Link(n)); why != "" {
		all = append(all, why)
	}
	if away := a.away(); len(away) > 0 {
		all = append(all, fmt.Sprintf("nothing is heard of %s: it learns of %s when it is back", joined(away), n.Name))
	}
	for _, file := range b.Lacks {
		all = append(all, fmt.Sprintf("copy %s to the same place on %s: it is not beside the configuration", file, n.Name))
	}
	return append(all, join.ByHand(c, n)...)
}

// silentAt says that a host does not answer; nothing if it does, though it may refuse.
func silentAt(ctx context.Context, at netip.AddrPort) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Sprintf("something answers at %s already: if an agent runs there, stop it first", at)
	case errors.Is(err, syscall.ECONNREFUSED):
		return ""
	}
	return fmt.Sprintf("%s does not answer: the host is down, or a firewall drops what comes to port %d", at.Addr(), at.Port())
}

// away are the other nodes of which nothing was heard lately.
func (a *Agent) away() (names []cluster.NodeName) {
	snap, _ := a.live.Snapshot()
	for _, row := range api.StatusOf(snap).Nodes {
		if row.Part == api.IsSilent && row.Name != a.Config.Node {
			names = append(names, row.Name)
		}
	}
	return names
}

func joined(names []cluster.NodeName) string {
	var all []string
	for _, n := range names {
		all = append(all, string(n))
	}
	return strings.Join(all, ", ")
}

// answerGuests registers what a new host may ask before it has a certificate.
func (a *Agent) answerGuests(link *peer.Link) {
	guest := func(path string, answer func(context.Context, join.Invitation, string) (any, error)) {
		link.HandleGuest(path, func(ctx context.Context, from string, question []byte) (any, error) {
			var q join.Ask
			if err := json.Unmarshal(question, &q); err != nil {
				return nil, fmt.Errorf("read the question: %w", err)
			}
			i, err := a.shown(ctx, q)
			if err != nil {
				return nil, err
			}
			return answer(ctx, i, q.Secret)
		})
	}
	guest("files", func(_ context.Context, i join.Invitation, secret string) (any, error) { return a.filesFor(i, secret) })
	guest("enter", func(ctx context.Context, i join.Invitation, _ string) (any, error) { return a.letIn(ctx, i) })
}

// shown finds the invitation that somebody has shown. From the first time on it is good for
// that host alone.
func (a *Agent) shown(ctx context.Context, q join.Ask) (join.Invitation, error) {
	all, err := a.invitations(ctx)
	if err != nil {
		return join.Invitation{}, fmt.Errorf("%w: %w", peer.ErrLater, err)
	}
	for _, i := range all {
		switch {
		case !i.Is(q.Secret):
			continue
		case q.Host == "" || i.Host != "" && i.Host != q.Host:
			return i, fmt.Errorf("another host has used the invitation of %s: if that was not you, somebody has read it; invite %s anew with `baton node add`", i.Node.Name, i.Node.Name)
		case i.Host == "":
			i.Host = q.Host
			return i, a.putInvitation(ctx, i)
		}
		return i, nil
	}
	return join.Invitation{}, errors.New("there is no such invitation: it has run out, or was used, or withdrawn; `baton node add` makes another one")
}

func nodeOf(i join.Invitation) config.Node {
	return config.Node{Name: i.Node.Name, Role: i.Node.Role, Address: i.Address, Site: i.Node.Site, Prefer: i.Node.Preference,
		Never: i.Node.NeverPromote}
}

func (a *Agent) filesFor(i join.Invitation, secret string) (join.Bundle, error) {
	own, err := i.Open(secret)
	if err != nil {
		return join.Bundle{}, err
	}
	b, found := join.Files(a.inForce().config, nodeOf(i), own)
	return a.dressed(b), found.Err()
}

// letIn takes the next step for a new node to be one of the cluster's, and says how far it is.
// It is asked again until the node's agent may start. This agent may be replaced meanwhile:
// whoever asks goes on with another one.
func (a *Agent) letIn(ctx context.Context, i join.Invitation) (join.Entry, error) {
	n := i.Node.Name
	e := join.Entry{Node: n, State: join.Spreading}
	if e.Waits = a.unsettled(ctx); e.Waits != "" {
		return e, nil
	}
	if _, in := a.inForce().config.NodeNamed(n); !in {
		e.Waits = "the other nodes are told"
		action := auth.Action{At: auth.Stamp(a.Wall()), ID: "join-" + string(n), Node: string(a.Config.Node),
			Who: auth.Person{Name: cmp.Or(i.By, "somebody"), From: i.Address.String()}, What: "let " + string(n) + " in, by invitation"}
		err := a.changeNodes(ctx, i.By, string(n)+" joins", nil, func(nodes []config.Node) []config.Node {
			return append(nodes, nodeOf(i))
		})
		if known, is := errors.AsType[*api.Error](err); is && known.Status >= http.StatusInternalServerError ||
			is && known.Status == http.StatusPreconditionFailed {
			e.Waits = known.Message // the store does not answer, or somebody else has changed the settings
			return e, nil
		}
		action.Result = string(api.Done)
		if err != nil {
			action.Result, action.Detail = string(api.Refused), err.Error()
		}
		if noted := auth.Note(ctx, notes{a}, action); noted != nil {
			a.Log.Warn("the list of actions lacks one", "what", action.What, "err", noted)
		}
		return e, err
	}

	if err := a.inviteMember(ctx, n); err != nil {
		e.Waits = err.Error() // a change of the store's members needs all of them for a while
		return e, nil
	}
	e.State = join.Expected
	return e, nil
}

// inviteMember has the embedded store expect a new member of that node, unless it has one
// that answers.
func (a *Agent) inviteMember(ctx context.Context, n cluster.NodeName) error {
	s, err := a.sharedStore()
	if err != nil || s.member == nil {
		return err
	}
	all, err := a.StoreMembers(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(m api.StoreMember) bool {
		return m.Node == n && m.State != api.MemberInvited && m.Error == ""
	}) {
		return nil
	}
	_, err = s.member.Invite(ctx, n)
	return err
}

// unsettled says which nodes do not run with the newest settings of the cluster yet; nothing if
// all that live do.
func (a *Agent) unsettled(ctx context.Context) string {
	snap, ok := a.live.Snapshot()
	if !ok {
		return fmt.Sprintf("the agent of %s begins", a.Config.Node)
	}
	all, err := a.sharedSettings(ctx)
	if err != nil {
		return err.Error()
	}
	var others []cluster.NodeName
	if newest(all).Version != a.inForce().config.Shared.Version {
		others = append(others, a.Config.Node)
	}
	for _, row := range api.StatusOf(snap).Nodes {
		if row.Differs && row.Part != api.IsSilent {
			others = append(others, row.Name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("the new settings are taken over by %s", joined(others))
}
