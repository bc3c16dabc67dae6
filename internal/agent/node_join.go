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

// invitationsKind is the kind of the store notes that hold invitations, keyed by node name.
const invitationsKind = "invitations"

// pendingJoins caches whether any invitation is open, in which case a host may connect without a
// certificate. The store is queried at most once per second, however many hosts connect.
type pendingJoins struct {
	mu        sync.Mutex
	checkedAt cluster.Instant
	expected  bool
}

const pendingJoinsCacheTTL = time.Second

func (a *Agent) hasPendingJoins(ctx context.Context) bool {
	g := &a.pendingJoins
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := clock.Now(); g.checkedAt == 0 || now.Sub(g.checkedAt) >= pendingJoinsCacheTTL {
		all, err := a.invitations(ctx)
		if err != nil {
			return true // the agent may be starting; the caller gets that error later
		}
		g.checkedAt, g.expected = now, len(all) > 0
	}
	return g.expected
}

// invitations returns the valid invitations, keyed by node.
func (a *Agent) invitations(ctx context.Context) (map[cluster.NodeName]join.Invitation, error) {
	all, err := storeNotes{a}.SharedNotes(ctx, invitationsKind)
	if err != nil {
		return nil, err
	}
	valid := map[cluster.NodeName]join.Invitation{}
	for name, b := range all {
		i, err := join.DecodeInvitation(b)
		if err != nil {
			a.Log.Warn("failed to decode an invitation", "of", name, "err", err)
			continue
		}
		if !i.IsExpired(a.Wall()) && !a.hasJoined(i.Node.Name) {
			valid[i.Node.Name] = i
		}
	}
	return valid, nil
}

// hasJoined reports whether a node belongs to the cluster and its agent has published a fact. Its
// invitation then counts as used.
func (a *Agent) hasJoined(n cluster.NodeName) bool {
	snap, _ := a.live.Snapshot()
	_, in := snap.Settings.Node(n)
	_, heard := snap.Facts[n]
	return in && heard
}

func newAPIError(status int, hint, format string, args ...any) error {
	return &api.Error{Status: status, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// Nodes implements api.Agent.
func (a *Agent) Nodes(ctx context.Context) ([]api.NodeInfo, error) {
	open, err := a.invitations(ctx)
	if err != nil {
		return nil, errStoreUnavailable(err)
	}
	all := []api.NodeInfo{}
	for _, n := range a.activeConfig().config.Nodes {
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
func (a *Agent) AddNode(ctx context.Context, name cluster.NodeName, request api.AddNodeRequest, ttl time.Duration) (
	api.NodeInvitation, error) {
	result := api.NodeInvitation{Node: name}
	c := a.activeConfig().config
	addr, err := netip.ParseAddr(strings.TrimSpace(request.Address))
	n := config.Node{Name: name, Role: cmp.Or(request.Role, cluster.DataRole), Address: addr.Unmap(), Site: request.Site,
		Prefer: request.Prefer, Never: request.Never}
	switch there, is := c.NodeByName(name); {
	case a.link == nil:
		return result, newAPIError(http.StatusConflict, "add tls: to the configuration files of all nodes", "the agents have no certificates, which are required to add a node")
	case is:
		return result, newAPIError(http.StatusConflict, fmt.Sprintf("choose another name; or, if that host is permanently lost, run `baton node remove %s` first", name),
			"%s (%s) is already a node of this cluster", name, there.Address)
	case err != nil:
		return result, newAPIError(http.StatusBadRequest, "specify an address, such as "+string(name)+"=10.0.0.14", "%q is not an IP address", request.Address)
	case n.Role != cluster.DataRole && n.Role != cluster.WitnessRole:
		return result, newAPIError(http.StatusBadRequest, "use data or witness", "%q is not a valid role", n.Role)
	}

	own := join.KeyPair{Cert: []byte(request.Cert), Key: []byte(request.Key)}
	bundle, found := join.BuildBundle(c, n, own)
	if bad := found.Errors(); len(bad) > 0 {
		return result, newAPIError(http.StatusBadRequest, "", "%s cannot be a node of this cluster: %s", name, formatFindings(bad))
	}
	result.Notes = a.joinWarnings(ctx, c, n, bundle, found)
	if request.DryRun {
		return result, nil
	}
	if err := a.identity.VerifyNodeCert(own.Cert, own.Key, string(name), n.Address, a.Wall()); err != nil {
		return result, newAPIError(http.StatusBadRequest, "", "%v", err)
	}

	secret := join.NewSecret()
	i, err := join.NewInvitation(secret, cluster.Node{Name: name, Role: n.Role, Site: n.Site, Preference: n.Prefer, NeverPromote: n.Never},
		n.Address, own, auth.PrincipalFromContext(ctx).Name, a.Wall(), ttl)
	if err != nil {
		return result, err
	}
	if err := a.putInvitation(ctx, i); err != nil {
		return result, errStoreUnavailable(err)
	}
	word := join.InvitationToken{Secret: secret, CAFingerprint: a.identity.Fingerprint(), Agents: a.joinAddresses(c, n.Role)}
	result.Invitation, result.Expires = word.String(), i.Expires
	if request.File {
		bundle.Token = result.Invitation
		if result.File, err = a.withVersions(bundle).Encode(); err != nil {
			return result, err
		}
	}
	return result, nil
}

func formatFindings(found config.Findings) string {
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
	a.pendingJoins.mu.Lock()
	a.pendingJoins.checkedAt = 0 // invalidate the cache, so that the new host can connect at once
	a.pendingJoins.mu.Unlock()
	return storeNotes{a}.PutNote(ctx, invitationsKind, string(i.Node.Name), b, 0)
}

// joinAddresses returns the agents that can admit a node, this one first. For a data node, the
// other agents must be data nodes, because they have the database passwords.
func (a *Agent) joinAddresses(c *config.Config, role cluster.Role) []netip.AddrPort {
	all := []netip.AddrPort{c.PeerLinkAddress(c.Self())}
	for _, n := range c.Nodes {
		if n.Name != c.Node && (role == cluster.WitnessRole || n.Role == cluster.DataRole) && len(all) < 5 {
			all = append(all, c.PeerLinkAddress(n))
		}
	}
	return all
}

// withVersions adds the versions of the agent and of the primary's server, which the new host
// compares with its own.
func (a *Agent) withVersions(b join.Bundle) join.Bundle {
	snap, _ := a.live.Snapshot()
	b.Build, b.Primary = a.Build, snap.Facts[snap.Record.Primary].Value.Server.Version
	return b
}

// joinWarnings returns what the operator should know before a new node joins.
func (a *Agent) joinWarnings(ctx context.Context, c *config.Config, n config.Node, b join.Bundle, found config.Findings) []string {
	s := c.Settings()
	s.Nodes = append(s.Nodes, cluster.Node{Name: n.Name, Role: n.Role})
	all := []string{decide.DescribeFaultTolerance(s)}
	_, now := config.Load(c.File)
	for _, f := range found {
		known := slices.ContainsFunc(now, func(o config.Finding) bool { return o.Problem == f.Problem })
		if !known && !strings.Contains(f.Problem, "voters survive") { // decide.DescribeFaultTolerance already covers this
			all = append(all, f.Problem+": "+f.Remedy)
		}
	}
	if why := checkNewHostPort(ctx, c.PeerLinkAddress(n)); why != "" {
		all = append(all, why)
	}
	if away := a.unresponsiveNodes(); len(away) > 0 {
		all = append(all, fmt.Sprintf("%s does not respond: it will learn about %s when it returns", joinNames(away), n.Name))
	}
	for _, file := range b.MissingFiles {
		all = append(all, fmt.Sprintf("copy %s to the same path on %s: the file is outside the configuration directory", file, n.Name))
	}
	return append(all, join.ManualSteps(c, n)...)
}

// checkNewHostPort returns a warning if the new host does not respond or the port is already in
// use. It returns "" if the host refuses the connection.
func checkNewHostPort(ctx context.Context, at netip.AddrPort) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	switch {
	case err == nil:
		_ = conn.Close()
		return fmt.Sprintf("a process is already listening on %s: if it is an agent, stop it first", at)
	case errors.Is(err, syscall.ECONNREFUSED):
		return ""
	}
	return fmt.Sprintf("%s does not respond: the host is down, or a firewall drops packets to port %d", at.Addr(), at.Port())
}

// unresponsiveNodes returns the other nodes that have sent no recent heartbeat.
func (a *Agent) unresponsiveNodes() (names []cluster.NodeName) {
	snap, _ := a.live.Snapshot()
	for _, row := range api.NewStatus(snap).Nodes {
		if row.Part == api.RoleUnreachable && row.Name != a.Config.Node {
			names = append(names, row.Name)
		}
	}
	return names
}

func joinNames(names []cluster.NodeName) string {
	var all []string
	for _, n := range names {
		all = append(all, string(n))
	}
	return strings.Join(all, ", ")
}

// registerJoinHandlers registers the peer handlers that a new host may call before it has a
// certificate.
func (a *Agent) registerJoinHandlers(link *peer.Link) {
	guest := func(path string, answer func(context.Context, join.Invitation, string) (any, error)) {
		link.HandleGuest(path, func(ctx context.Context, from string, question []byte) (any, error) {
			var q join.Request
			if err := json.Unmarshal(question, &q); err != nil {
				return nil, fmt.Errorf("decode the request: %w", err)
			}
			i, err := a.claimInvitation(ctx, q)
			if err != nil {
				return nil, err
			}
			return answer(ctx, i, q.Secret)
		})
	}
	guest("files", func(_ context.Context, i join.Invitation, secret string) (any, error) { return a.joinBundle(i, secret) })
	guest("enter", func(ctx context.Context, i join.Invitation, _ string) (any, error) { return a.admitNode(ctx, i) })
}

// claimInvitation finds the invitation that a host presents. After its first use, an invitation is
// valid only for that host.
func (a *Agent) claimInvitation(ctx context.Context, q join.Request) (join.Invitation, error) {
	all, err := a.invitations(ctx)
	if err != nil {
		return join.Invitation{}, fmt.Errorf("%w: %w", peer.ErrRetryLater, err)
	}
	for _, i := range all {
		switch {
		case !i.HasSecret(q.Secret):
			continue
		case q.Host == "" || i.Host != "" && i.Host != q.Host:
			return i, fmt.Errorf("another host has used the invitation of %s: if that was not you, the invitation has leaked; invite %s again with `baton node add`", i.Node.Name, i.Node.Name)
		case i.Host == "":
			i.Host = q.Host
			return i, a.putInvitation(ctx, i)
		}
		return i, nil
	}
	return join.Invitation{}, errors.New("there is no such invitation: it has expired, was used or was revoked; create a new one with `baton node add`")
}

func invitedNode(i join.Invitation) config.Node {
	return config.Node{Name: i.Node.Name, Role: i.Node.Role, Address: i.Address, Site: i.Node.Site, Prefer: i.Node.Preference,
		Never: i.Node.NeverPromote}
}

func (a *Agent) joinBundle(i join.Invitation, secret string) (join.Bundle, error) {
	own, err := i.Unseal(secret)
	if err != nil {
		return join.Bundle{}, err
	}
	b, found := join.BuildBundle(a.activeConfig().config, invitedNode(i), own)
	return a.withVersions(b), found.Err()
}

// admitNode performs the next step of adding a node to the cluster, and returns the progress. The
// new host calls it repeatedly until its agent may start. If this agent is replaced meanwhile, the
// host continues with another one.
func (a *Agent) admitNode(ctx context.Context, i join.Invitation) (join.Progress, error) {
	n := i.Node.Name
	e := join.Progress{Node: n, State: join.StateSpreading}
	if e.Waits = a.pendingSettingsRollout(ctx); e.Waits != "" {
		return e, nil
	}
	if _, in := a.activeConfig().config.NodeByName(n); !in {
		e.Waits = "notifying the other nodes"
		action := auth.Action{At: auth.FormatTimestamp(a.Wall()), ID: "join-" + string(n), Node: string(a.Config.Node),
			Who: auth.Principal{Name: cmp.Or(i.By, "somebody"), From: i.Address.String()}, What: "let " + string(n) + " in, by invitation"}
		err := a.changeNodes(ctx, i.By, string(n)+" joins", nil, func(nodes []config.Node) []config.Node {
			return append(nodes, invitedNode(i))
		})
		if known, is := errors.AsType[*api.Error](err); is && known.Status >= http.StatusInternalServerError ||
			is && known.Status == http.StatusPreconditionFailed {
			e.Waits = known.Message // the store is unavailable, or the settings changed concurrently
			return e, nil
		}
		action.Result = string(api.Done)
		if err != nil {
			action.Result, action.Detail = string(api.Refused), err.Error()
		}
		if noted := auth.RecordAction(ctx, storeNotes{a}, action); noted != nil {
			a.Log.Warn("failed to record an action in the audit log", "what", action.What, "err", noted)
		}
		return e, err
	}

	if err := a.inviteMember(ctx, n); err != nil {
		e.Waits = err.Error() // a membership change needs all members to be up for a while
		return e, nil
	}
	e.State = join.StateExpected
	return e, nil
}

// inviteMember adds a new member for the node to the embedded store, unless the node already has
// one that responds.
func (a *Agent) inviteMember(ctx context.Context, n cluster.NodeName) error {
	s, err := a.joinedStore()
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

// pendingSettingsRollout describes which nodes do not run with the latest cluster settings yet. It
// returns "" if all running nodes do.
func (a *Agent) pendingSettingsRollout(ctx context.Context) string {
	snap, ok := a.live.Snapshot()
	if !ok {
		return fmt.Sprintf("the agent of %s is still starting", a.Config.Node)
	}
	all, err := a.readSettingsVersions(ctx)
	if err != nil {
		return err.Error()
	}
	var others []cluster.NodeName
	if latestSettings(all).Version != a.activeConfig().config.Shared.Version {
		others = append(others, a.Config.Node)
	}
	for _, row := range api.NewStatus(snap).Nodes {
		if row.ConfigDiffers && row.Part != api.RoleUnreachable {
			others = append(others, row.Name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("waiting for %s to apply the new settings", joinNames(others))
}
