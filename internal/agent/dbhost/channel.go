package dbhost

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/channel"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/continuity"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// replicationChannelState is what the agent stores about its server's replication channel.
type replicationChannelState struct {
	channel.TLSState
	// Password is a digest of the password that Baton last set on the replication channel. It is
	// stored because the server does not show the password. It is empty if unknown.
	Password string `json:"password,omitempty"`
	// Names maps the host names in the servers' certificates to their nodes.
	Names map[string]cluster.NodeName `json:"names,omitempty"`
}

func (s replicationChannelState) equal(o replicationChannelState) bool {
	return s.TLSState == o.TLSState && s.Password == o.Password && maps.Equal(s.Names, o.Names)
}

func passwordDigest(password string) string {
	sum := sha256.Sum256([]byte("baton replication\x00" + password))
	return hex.EncodeToString(sum[:8])
}

// Delays before failed TLS options are tried again. A delay ends early if the configuration is
// reloaded or a server's TLS support changes.
const (
	// firstTLSRetryDelay is short, because a server reports a connection that broke during the
	// handshake with the same error number as options that it cannot use.
	firstTLSRetryDelay = 10 * time.Second
	// tlsRetryInterval is long, because each attempt interrupts replication.
	tlsRetryInterval = 10 * time.Minute
)

// replicationChannelManager provides the connection settings that this server's replication channel
// should have, and reports when its actual settings differ. Package channel decides on the TLS
// options.
type replicationChannelManager struct {
	config          *config.Config
	activeConfig    func() *config.Active
	settings        cluster.Settings
	otherServers    map[cluster.NodeName]netip.AddrPort
	setAccountError func(operation, why string)
	loginBackoff    func(cluster.NodeName) *dbtls.LoginBackoff
	updateNode      func(func(*node.Node))
	wall            func() time.Time
	clock           clock.Clock
	log             *slog.Logger
	server          db.ConnectivityChecker
	nodeFacts       func() map[cluster.NodeName]cluster.Fact

	saveMu     sync.Mutex // guards savedState and the state file
	savedState replicationChannelState

	mu             sync.Mutex // guards the fields below
	state          replicationChannelState
	observedServer cluster.ServerFact
	ownCert        certificateCheckResult
	tlsFailures    map[cluster.ChannelTLS]tlsFailure
	acceptedLogin  db.Source // the settings with which the source last accepted a login
	// configuredAt is when the channel's settings were last changed.
	configuredAt cluster.Instant
	// needsGTIDMode is true if a channel that Baton configured uses a file position, as after an
	// interrupted ack resend. MariaDB then does not report which GTIDs it has received. It is false
	// during a backlog, because the replica would receive nothing until it has applied that.
	needsGTIDMode bool
}

type tlsFailure struct {
	firstAt, at cluster.Instant
	why         string
}

func (f tlsFailure) isRetryDue(now cluster.Instant) bool {
	if f.at.Sub(f.firstAt) < firstTLSRetryDelay {
		return now.Sub(f.at) >= firstTLSRetryDelay
	}
	return now.Sub(f.at) >= tlsRetryInterval
}

// recordTLSFailure records that a connection with these options has failed. The caller holds m.mu.
func (m *replicationChannelManager) recordTLSFailure(options cluster.ChannelTLS, why string) {
	now := m.clock.Now()
	f := tlsFailure{firstAt: now, at: now, why: why}
	if earlier, has := m.tlsFailures[options]; has {
		f.firstAt = earlier.firstAt
	}
	m.tlsFailures[options] = f
}

func newReplicationChannelManager(o Options) (*replicationChannelManager, error) {
	m := &replicationChannelManager{config: o.Config, activeConfig: o.ActiveConfig, settings: o.Config.ProtocolSettings(), otherServers: o.OtherServers,
		clock: o.Clock, setAccountError: o.Loop.SetAccountError, log: o.Log, tlsFailures: map[cluster.ChannelTLS]tlsFailure{},
		loginBackoff: o.LoginBackoff, updateNode: o.Loop.UpdateNode, wall: o.Wall,
		nodeFacts: func() map[cluster.NodeName]cluster.Fact {
			_, facts := o.ClusterState()
			return facts
		}}
	if err := atomicfile.ReadJSON(m.stateFile(), &m.state); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the state of the replication channel: %w; delete %s so that the agent rebuilds it", err, m.stateFile())
	}
	m.savedState = m.state
	return m, nil
}

func (m *replicationChannelManager) stateFile() string {
	return filepath.Join(m.config.StateDir(), "channel.json")
}

// saveState writes the replication channel's state to disk if it has changed. Errors are only
// logged, because they must not delay a failover.
func (m *replicationChannelManager) saveState() {
	m.saveMu.Lock()
	defer m.saveMu.Unlock()
	m.mu.Lock()
	state := m.state
	m.mu.Unlock()
	if state.equal(m.savedState) {
		return
	}
	if err := atomicfile.WriteJSON(m.stateFile(), state); err != nil {
		m.log.Debug("failed to save the state of the replication channel", "err", err)
		return
	}
	m.savedState = state
}

func (m *replicationChannelManager) tlsPolicy() channel.TLSPolicy {
	r := m.config.ServerConfigOf(m.config.Node).Replication
	return channel.TLSPolicy{TLS: r.TLS, CA: r.CA}
}

// hasWorkedWithTLS reports whether this server's replication channel has worked with TLS.
func (m *replicationChannelManager) hasWorkedWithTLS() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Encrypted
}

func (m *replicationChannelManager) recordCertHostnames(facts map[cluster.NodeName]cluster.Fact) {
	for n, f := range facts {
		if name := m.trustedCertHostname(n, f); name != "" && m.state.Names[name] != n {
			names := map[string]cluster.NodeName{} // copy the map, because saveState may be reading it
			maps.Copy(names, m.state.Names)
			names[name] = n
			m.state.Names = names
		}
	}
}

// nodeByHostName returns the node whose server certificate has this host name.
func (m *replicationChannelManager) nodeByHostName(host string) (cluster.NodeName, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, known := m.state.Names[host]
	return n, known
}

// prepareSource returns the settings for replicating from a node's server, and records that they are about
// to be applied to the channel.
func (m *replicationChannelManager) prepareSource(n cluster.NodeName) db.Source {
	facts := m.nodeFacts()
	m.mu.Lock()
	m.recordCertHostnames(facts)
	s := m.desiredSource(n, facts)
	isTrial := s.TLS != m.minimumTLS(facts).BaselineTLS && s.TLS != m.state.Trial
	if isTrial {
		m.state.Trial = s.TLS
	}
	m.state.Password, m.acceptedLogin, m.configuredAt = passwordDigest(s.Account.Password), db.Source{}, m.clock.Now()
	m.mu.Unlock()
	if isTrial {
		m.saveState()
	}
	return s
}

// desiredSource returns the settings that the replication channel should have with node n as its
// source.
func (m *replicationChannelManager) desiredSource(n cluster.NodeName, facts map[cluster.NodeName]cluster.Fact) db.Source {
	c := m.config
	supports := []cluster.TLSSupport{facts[n].Server.Connection.Support}
	if !m.observedServer.Replica.Denied { // if the source denies the login, ignore the TLS support of the other servers
		for _, node := range c.Nodes {
			support := facts[node.Name].Server.Connection.Support
			if support == cluster.TLSUnknown && m.observedServer.Replica.Receiver {
				support = cluster.TLSNone // TLS cannot be disabled again, so wait until every server's TLS support is known
			}
			if node.Role == cluster.DataRole && !node.Never {
				supports = append(supports, support)
			}
		}
	}
	at := m.otherServers[n]
	s := db.Source{Node: n, Host: at.Addr().String(), Port: int(at.Port()), Heartbeat: m.settings.PollInterval(), Backoff: m.loginBackoff(n),
		Account: db.Account{User: c.ServerConfigOf(c.Node).Replication.User, Password: m.activeConfig().Passwords.Replication.Reveal()},
		TLS: channel.ChooseTLS(m.minimumTLS(facts).BaselineTLS, m.tlsPolicy(), channel.WeakestTLSSupport(supports), func(t cluster.ChannelTLS) bool {
			f, has := m.tlsFailures[t]
			return has && !f.isRetryDue(m.clock.Now())
		})}
	if s.TLS.Verify {
		s.CertName = m.trustedCertHostname(n, facts[n])
	}
	return s
}

// minimumTLS returns the weakest TLS options that the replication channel may use. These are the
// options that the channel had when Baton first saw it. If this server has no channel and never had
// an encrypted one, the strictest options of the other nodes are used.
func (m *replicationChannelManager) minimumTLS(facts map[cluster.NodeName]cluster.Fact) cluster.ConnectionFact {
	found := cluster.ConnectionFact{BaselineTLS: m.state.Baseline, Encrypted: m.state.Encrypted}
	if found.BaselineTLS.Enabled || m.observedServer.Replica.Source != "" {
		return found
	}
	found = channel.StrictestPeerTLS(m.peerTLSStates(facts))
	found.BaselineTLS = withLocalTLSFiles(found.BaselineTLS, m.ownCert.files)
	return found
}

func (m *replicationChannelManager) peerTLSStates(facts map[cluster.NodeName]cluster.Fact) (all []cluster.ConnectionFact) {
	for _, n := range m.settings.DataNodesExcept(m.config.Node) {
		all = append(all, facts[n].Server.Connection)
	}
	return all
}

// withLocalTLSFiles adapts another node's TLS options to this host. It replaces files that do not
// exist on this host with the local server's files. If the CA file is missing and the local server
// has none, the path is kept, so that replication fails instead of skipping verification.
func withLocalTLSFiles(peerTLS, localTLS cluster.ChannelTLS) cluster.ChannelTLS {
	isMissing := func(path string) bool {
		if !filepath.IsAbs(path) {
			return false
		}
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	if isMissing(peerTLS.CA) {
		peerTLS.CA = cmp.Or(localTLS.CA, peerTLS.CA)
	}
	if isMissing(peerTLS.Cert) || isMissing(peerTLS.Key) {
		peerTLS.Cert, peerTLS.Key = localTLS.Cert, localTLS.Key
	}
	return peerTLS
}

// observe records the server's observed state, and returns the TLS and login state of its
// replication channel.
func (m *replicationChannelManager) observe(s cluster.ServerFact, position continuity.ChannelPositioning) cluster.ConnectionFact {
	facts := m.nodeFacts()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observedServer = s
	m.needsGTIDMode = position.ByFilePosition && position.RelayLogApplied && s.Flavor == flavor.MariaDB && m.state.Password != ""
	m.recordCertHostnames(facts)
	r := s.Replica
	if r.User != backfill.User {
		m.state.TLSState = m.state.WithObservation(r, facts[r.Source].Server.Connection.Support, m.tlsPolicy())
	}
	if r.TLSFailed && r.TLS.Enabled && r.TLS == m.state.Trial {
		m.recordTLSFailure(r.TLS, r.Error)
	}

	f := cluster.ConnectionFact{BaselineTLS: m.state.Baseline, Encrypted: m.state.Encrypted, NeedsTLS: m.minimumTLS(facts).Encrypted,
		Support: m.ownCert.support, CertHostname: m.ownCert.name, CertExpired: errors.Is(m.ownCert.err, dbtls.ErrCertificateExpired)}
	f.CertHostnameMAC = m.signCertHostname(m.config.Node, f.CertHostname)
	if want, drifted := m.detectSettingsDrift(facts); drifted {
		f.Drifted = isSameLogin(want, m.acceptedLogin)
	}
	f.Problem, f.UnfitReason = m.tlsProblems(facts)
	return f
}

// deniedRetryInterval is how long the agent waits before it sets the same settings again on a
// replication channel whose login the source still rejects.
const deniedRetryInterval = 5 * time.Second

// detectSettingsDrift returns the desired settings of the replication channel, and whether the running
// channel differs from them.
func (m *replicationChannelManager) detectSettingsDrift(facts map[cluster.NodeName]cluster.Fact) (want db.Source, drifted bool) {
	r := m.observedServer.Replica
	if r.Source == "" || !r.Started {
		return want, false
	}
	want = m.desiredSource(r.Source, facts)
	return want, m.needsGTIDMode || r.TLS != want.TLS || r.User != want.Account.User || r.TLSFailed && r.Host != want.ServerName() ||
		m.state.Password != "" && m.state.Password != passwordDigest(want.Account.Password) ||
		r.Denied && m.clock.Now().Sub(m.configuredAt) >= deniedRetryInterval
}

func isSameLogin(a, b db.Source) bool {
	return a.Node == b.Node && a.Account == b.Account && a.TLS == b.TLS
}

// tlsProblems returns the detail text of the ReplicationTLS condition, and the reason why TLS makes
// this server unfit to become the primary. Each is empty if there is no such problem.
func (m *replicationChannelManager) tlsProblems(facts map[cluster.NodeName]cluster.Fact) (problem, unfitReason string) {
	var all []string
	policy, r := m.tlsPolicy(), m.observedServer.Replica
	if m.ownCert.err != nil {
		wouldFail := func(f cluster.ConnectionFact) bool {
			return f.Encrypted && (m.ownCert.support == cluster.TLSNone || f.BaselineTLS.Verify && f.BaselineTLS.CA == m.ownCert.ca)
		}
		if slices.ContainsFunc(append(m.peerTLSStates(facts), m.minimumTLS(facts)), wouldFail) && !m.config.LocalNode().Never {
			unfitReason = "encrypted channels could not replicate from it: " + m.ownCert.err.Error()
		}
		if policy.TLS || unfitReason != "" {
			all = append(all, m.ownCert.err.Error())
		}
	}

	switch {
	case r.Source == "":
	case m.state.Encrypted && facts[r.Source].Server.Connection.Support == cluster.TLSNone:
		all = append(all, fmt.Sprintf("%s offers no TLS, and this channel does not fall back to plain text", r.Source))
	case r.TLSFailed:
		all = append(all, fmt.Sprintf("TLS with %s fails: %s", r.Source, r.Error))
	case !policy.IsMetBy(r.TLS):
		text := fmt.Sprintf("replication from %s is not encrypted", r.Source)
		if r.TLS.Enabled {
			text = fmt.Sprintf("replication from %s is not verified with %s", r.Source, policy.CA)
		}
		strictest := channel.ChooseTLS(m.state.Baseline, policy, cluster.TLSUsable, func(cluster.ChannelTLS) bool { return false })
		if f, has := m.tlsFailures[strictest]; has {
			text += ": " + f.why
		}
		all = append(all, text)
	}
	return strings.Join(all, "; "), unfitReason
}
