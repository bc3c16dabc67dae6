package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// survivorReport is the result of the checks that one surviving node performs before a recovery.
type survivorReport struct {
	Refusals []string `json:"refusals,omitempty"`
	// Silence is the time since this node last heard from a lost node, or since its agent started.
	Silence time.Duration `json:"silence"`
	// Fact is the node's current state. The node could not publish it in the old store.
	Fact cluster.Fact `json:"fact"`
	// Record is the newest cluster record that the node has.
	Record cluster.Record `json:"record"`
	// FreeVersion is the next version number of the cluster settings that, as far as the node
	// knows, is unused.
	FreeVersion int `json:"free_version"`
	// Tokens has the name and role of each API token in the node's copy of the store.
	Tokens []string `json:"tokens,omitempty"`
}

const (
	// minProbeTimeout is the minimum timeout for connecting to a lost node. It leaves time for one
	// retransmission of a TCP SYN.
	minProbeTimeout = 1200 * time.Millisecond
	// inspectionTimeout limits the inspection of one node, which includes querying its server.
	inspectionTimeout = 15 * time.Second
)

// inspectSurvivors inspects all surviving nodes concurrently.
func (m *Manager) inspectSurvivors(ctx context.Context, next config.Shared, survivors []cluster.NodeName) map[cluster.NodeName]survivorReport {
	ctx, cancel := context.WithTimeout(ctx, inspectionTimeout)
	defer cancel()
	found := make([]survivorReport, len(survivors))
	var all sync.WaitGroup
	for i, n := range survivors {
		all.Go(func() { found[i] = m.inspectNode(ctx, n, next) })
	}
	all.Wait()
	byNode := map[cluster.NodeName]survivorReport{}
	for i, n := range survivors {
		byNode[n] = found[i]
	}
	return byNode
}

func (m *Manager) inspectNode(ctx context.Context, n cluster.NodeName, next config.Shared) (found survivorReport) {
	if n == m.opts.Config.Node {
		return m.inspectLocalNode(ctx, next)
	}
	switch err := m.link.Call(ctx, n, inspectPath, next, &found); {
	case errors.Is(err, peer.ErrUnknownRequest):
		found.Refusals = []string{fmt.Sprintf("the agent of %s is too old for a recovery: upgrade it", n)}
	case err != nil:
		found.Refusals = []string{fmt.Sprintf("the surviving node %s does not respond (%v): start its agent, or list it with the other lost nodes in --lost", n, err)}
	}
	return found
}

// inspectLocalNode checks whether this node can take part in a recovery that results in the given
// settings. It changes nothing.
func (m *Manager) inspectLocalNode(ctx context.Context, newSettings config.Shared) (found survivorReport) {
	c := m.opts.ActiveConfig()
	refuse := func(format string, args ...any) survivorReport {
		found.Refusals = append(found.Refusals, fmt.Sprintf(format, args...))
		return found
	}
	s, err := m.opts.JoinedStore()
	snap, started := m.opts.Snapshot()
	switch g := m.SupersededBy(); {
	case g != 0:
		return refuse("%s was declared lost, and generation %d has replaced its cluster: run `baton node readmit %[1]s` on a node of that generation", c.Node, g)
	case err != nil || !started:
		return refuse("the agent of %s is still starting: try again in a moment", c.Node)
	case c.Mode == cluster.ModeObserve:
		return refuse("%s runs in observe mode and changes nothing: set mode: active", c.Node)
	}

	lost := slices.DeleteFunc(slices.Clone(c.Nodes), func(n config.Node) bool { return !newSettings.Recovery.IsLost(n.Name) })
	checks := []func() []string{
		func() []string { return findRespondingAddresses(ctx, c, lost) },
		func() []string { return checkStore(ctx, c, s) },
		func() []string { return m.checkSettings(ctx, c, newSettings) },
	}
	results := make([][]string, len(checks))
	var all sync.WaitGroup
	for i, check := range checks {
		all.Go(func() { results[i] = check() })
	}
	all.Wait()
	found.Refusals = slices.Concat(results...)

	snap, _ = m.opts.Snapshot()
	found.Fact, found.Record, found.Silence = snap.Facts[c.Node].Value, snap.Record, m.opts.Clock.Now().Sub(m.startedAt)
	for _, n := range lost {
		if _, err := os.Stat(c.HostedWitnessPaths().DataDir); err == nil && n.IsHosted() {
			continue // the witness was moving to this host, and the recovery stops it
		}
		if f, known := snap.Facts[n.Name]; known {
			found.Silence = min(found.Silence, f.Age)
		}
		if at, known := m.lastHeartbeat.Load(n.Name); known {
			found.Silence = min(found.Silence, m.opts.Clock.Now().Sub(at.(cluster.Instant)))
		}
	}
	if len(found.Refusals) > 0 && c.Store.IsExternal() {
		return found // skip reading the store, which may not respond
	}
	stored, archive, err := s.LocalCopy(ctx)
	if err != nil {
		return refuse("%s: %v", c.Node, err)
	}
	if snap.Rev == 0 {
		found.Record = stored // this agent started after the store had lost its quorum
	}
	for _, t := range auth.ValidTokensIn(archive.Documents, m.opts.Wall()) {
		found.Tokens = append(found.Tokens, fmt.Sprintf("%s (%s)", t.Name, t.Role))
	}
	for found.FreeVersion = c.Shared.Version + 1; archive.HasDocument(m.opts.Settings.StoreKeyOfVersion(found.FreeVersion)); {
		found.FreeVersion++
	}
	return found
}

// checkSettings returns the reasons why this node's agent could not start with the new settings.
func (m *Manager) checkSettings(ctx context.Context, c *config.Config, next config.Shared) []string {
	wanted, found := config.LoadWithSettings(c.File, next)
	err := found.Err()
	if err == nil {
		err = m.opts.Agent.CheckRestart(ctx, wanted)
	}
	if err != nil {
		return []string{fmt.Sprintf("the agent of %s could not restart: %v", c.Node, err)}
	}
	return nil
}

// checkStore returns the reasons why the state of the store does not permit a recovery. An embedded
// store must have lost its quorum. An external store must be working, because the recovered cluster
// continues to use it.
func checkStore(ctx context.Context, c *config.Config, s Store) []string {
	if !c.Store.IsExternal() {
		ctx, cancel := context.WithTimeout(ctx, minProbeTimeout)
		defer cancel()
		if _, err := s.ReadLease(ctx); err == nil {
			return []string{"a majority of the store's members still responds, so the cluster needs no recovery: see `baton explain`"}
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*minProbeTimeout)
	defer cancel()
	switch former, err := s.FormerEndpoints(ctx); {
	case err != nil:
		return []string{fmt.Sprintf("the external store has no quorum or does not respond to %s: restore etcd first (docs/scale/site-recovery.md)", c.Node)}
	case len(former) > 0:
		return []string{fmt.Sprintf("store.endpoints of %s lists %s, which etcd no longer has as members and which could return with the old data: remove them and restart the agent",
			c.Node, strings.Join(former, ", "))}
	}
	return nil
}

// portProbe is a TCP port of a lost node or of a VIP that is checked before a recovery. The port
// must not respond.
type portProbe struct {
	at   netip.AddrPort
	what string
	// host names the lost node if even a refused connection counts as a response, because it shows
	// that the node's host is up. host is empty for the client ports, where a refusal may come from
	// the firewall of a surviving node.
	host cluster.NodeName
}

// findRespondingAddresses connects to the lost nodes and the VIPs, and describes everything that
// responds.
func findRespondingAddresses(ctx context.Context, c *config.Config, lost []config.Node) []string {
	var probes []portProbe
	addClientPorts := func(n cluster.NodeName, addr netip.Addr, what string) {
		for _, port := range c.ClientPorts(n) {
			probes = append(probes, portProbe{at: netip.AddrPortFrom(addr, uint16(port)), what: what})
		}
	}
	for _, n := range lost {
		if n.IsHosted() {
			continue // the probes of the data nodes cover its host
		}
		probes = append(probes, portProbe{at: c.PeerLinkAddress(n), what: "the agent of " + string(n.Name), host: n.Name})
		if n.Role != cluster.DataRole {
			continue
		}
		addClientPorts(n.Name, n.Address, c.ProtocolSettings().Terminology().Sprintf("the server of %s", n.Name))
		for _, vip := range c.Addresses {
			addClientPorts(n.Name, vip.Address, "the VIP")
		}
	}

	dialer := net.Dialer{Timeout: max(minProbeTimeout, c.Detection.Timeout.Port)}
	signs := make([]string, len(probes))
	var all sync.WaitGroup
	for i, p := range probes {
		all.Go(func() {
			switch conn, err := dialer.DialContext(ctx, "tcp", p.at.String()); {
			case err == nil:
				_ = conn.Close()
				signs[i] = fmt.Sprintf("%s still answers on %s", p.what, p.at)
			case p.host != "" && errors.Is(err, syscall.ECONNREFUSED):
				signs[i] = fmt.Sprintf("the host of %s still answers on %s: start its agent, or power it off", p.host, p.at.Addr())
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(signs, func(s string) bool { return s == "" })
}
