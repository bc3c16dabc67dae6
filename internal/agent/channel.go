package agent

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/channel"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// channelState is what the agent stores about its server's replication channel.
type channelState struct {
	channel.TLSState
	// Password is a digest of the password that Baton last gave the channel, which the
	// server does not show. Empty: unknown.
	Password string `json:"password,omitempty"`
	// Names maps the host names in the servers' certificates to their nodes.
	Names map[string]cluster.NodeName `json:"names,omitempty"`
}

func (s channelState) equal(o channelState) bool {
	return s.TLSState == o.TLSState && s.Password == o.Password && maps.Equal(s.Names, o.Names)
}

func passwordDigest(password string) string {
	sum := sha256.Sum256([]byte("baton replication\x00" + password))
	return hex.EncodeToString(sum[:8])
}

// tlsRetry is how long TLS options that have failed are not tried again, unless the
// configuration is reloaded or a server's TLS support changes. A try interrupts replication.
const tlsRetry = 10 * time.Minute

// channelManager provides the connection settings of this server's replication channel, and
// reports when the channel differs from them. Package channel decides on the TLS options.
type channelManager struct {
	agent  *Agent
	server db.Connectivity
	facts  func() map[cluster.NodeName]cluster.Fact

	saving sync.Mutex // guards saved and the file
	saved  channelState

	mu       sync.Mutex // guards what follows
	state    channelState
	observed cluster.ServerFact
	own      certificateCheck
	failed   map[cluster.ChannelTLS]tlsFailure
	accepted db.Source // the settings with which the source last accepted a login
	// configured is when the channel was last given settings.
	configured cluster.Instant
}

type tlsFailure struct {
	at  cluster.Instant
	why string
}

func newChannelManager(a *Agent) (*channelManager, error) {
	m := &channelManager{agent: a, facts: a.facts, failed: map[cluster.ChannelTLS]tlsFailure{}}
	if err := atomicfile.Load(m.file(), &m.state); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the state of the replication channel: %w; remove %s, and it is observed again", err, m.file())
	}
	m.saved = m.state
	return m, nil
}

// facts returns the newest facts of all nodes; none before this node has joined the store.
func (a *Agent) facts() map[cluster.NodeName]cluster.Fact {
	if a.host == nil {
		return nil
	}
	s := a.host.situation.Load()
	if s == nil {
		return nil
	}
	_, facts := s.get()
	return facts
}

func (m *channelManager) file() string {
	return filepath.Join(m.agent.Config.StateDir(), "channel.json")
}

// save writes the state if it has changed. A failure must not hold up a failover.
func (m *channelManager) save() {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	state := m.state
	m.mu.Unlock()
	if state.equal(m.saved) {
		return
	}
	if err := atomicfile.Save(m.file(), state); err != nil {
		m.agent.Log.Debug("save the state of the replication channel", "err", err)
		return
	}
	m.saved = state
}

func (m *channelManager) policy() channel.TLSPolicy {
	r := m.agent.Config.ServerOf(m.agent.Config.Node).Replication
	return channel.TLSPolicy{TLS: r.TLS, CA: r.CA}
}

// wasEncrypted reports whether this server's channel has worked with TLS.
func (m *channelManager) wasEncrypted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Encrypted
}

func (m *channelManager) learnNames(facts map[cluster.NodeName]cluster.Fact) {
	for n, f := range facts {
		if name := f.Server.Connection.CertHostname; name != "" && m.state.Names[name] != n {
			names := map[string]cluster.NodeName{} // a copy: save may be reading the old map
			maps.Copy(names, m.state.Names)
			names[name] = n
			m.state.Names = names
		}
	}
}

// nodeNamed returns the node whose server's certificate has this host name.
func (m *channelManager) nodeNamed(host string) (cluster.NodeName, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, known := m.state.Names[host]
	return n, known
}

// source returns the settings for a connection to a node's server, and records that the
// channel is about to get them.
func (m *channelManager) source(n cluster.NodeName) db.Source {
	facts := m.facts()
	m.mu.Lock()
	m.learnNames(facts)
	s := m.wanted(n, facts)
	isTrial := s.TLS != m.minimum(facts).BaselineTLS && s.TLS != m.state.Trial
	if isTrial {
		m.state.Trial = s.TLS
	}
	m.state.Password, m.accepted, m.configured = passwordDigest(s.Account.Password), db.Source{}, clock.Now()
	m.mu.Unlock()
	if isTrial {
		m.save()
	}
	return s
}

// wanted returns the settings that the channel should have with n as its source.
func (m *channelManager) wanted(n cluster.NodeName, facts map[cluster.NodeName]cluster.Fact) db.Source {
	c := m.agent.Config
	supports := []cluster.TLSSupport{facts[n].Server.Connection.Support}
	if !m.observed.Replica.Denied { // otherwise the source may require what another server lacks
		for _, node := range c.Nodes {
			support := facts[node.Name].Server.Connection.Support
			if support == cluster.TLSUnknown && m.observed.Replica.Receiver {
				support = cluster.TLSNone // a working channel is upgraded for good, so every server must be checked first
			}
			if node.Role == cluster.DataRole && !node.Never {
				supports = append(supports, support)
			}
		}
	}
	at := sourcesOf(c)[n]
	s := db.Source{Node: n, Host: at.Addr().String(), Port: int(at.Port()), Heartbeat: m.agent.settings.PollInterval(),
		Account: db.Account{User: c.ServerOf(c.Node).Replication.User, Password: m.agent.inForce().passwords.Replication.Reveal()},
		TLS: channel.ChooseTLS(m.minimum(facts).BaselineTLS, m.policy(), channel.WeakestSupport(supports), func(t cluster.ChannelTLS) bool {
			f, has := m.failed[t]
			return has && clock.Now().Sub(f.at) < tlsRetry
		})}
	if s.TLS.Verify {
		s.Name = facts[n].Server.Connection.CertHostname
	}
	return s
}

// minimum returns the TLS that the channel must keep: what it was found with or, if this
// server has no channel and never had an encrypted one, what the other nodes use.
func (m *channelManager) minimum(facts map[cluster.NodeName]cluster.Fact) cluster.ConnectionFact {
	found := cluster.ConnectionFact{BaselineTLS: m.state.Baseline, Encrypted: m.state.Encrypted}
	if found.BaselineTLS.Enabled || m.observed.Replica.Source != "" {
		return found
	}
	found = channel.StrictestPeer(m.peers(facts))
	found.BaselineTLS = localFiles(found.BaselineTLS, m.own.files)
	return found
}

func (m *channelManager) peers(facts map[cluster.NodeName]cluster.Fact) (all []cluster.ConnectionFact) {
	for _, n := range m.agent.settings.DataNodesExcept(m.agent.Config.Node) {
		all = append(all, facts[n].Server.Connection)
	}
	return all
}

// localFiles replaces the files of another node's channel that this host lacks by those of
// its own server. A CA without a replacement stays: the channel fails instead of skipping
// the verification.
func localFiles(t, own cluster.ChannelTLS) cluster.ChannelTLS {
	isMissing := func(path string) bool {
		if !filepath.IsAbs(path) {
			return false
		}
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	if isMissing(t.CA) {
		t.CA = cmp.Or(own.CA, t.CA)
	}
	if isMissing(t.Cert) || isMissing(t.Key) {
		t.Cert, t.Key = own.Cert, own.Key
	}
	return t
}

// observe takes in an observation of the server and returns the state of its channel.
func (m *channelManager) observe(s cluster.ServerFact) cluster.ConnectionFact {
	facts := m.facts()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observed = s
	m.learnNames(facts)
	r := s.Replica
	if r.User != backfill.User {
		m.state.TLSState = m.state.Observe(r, facts[r.Source].Server.Connection.Support, m.policy())
	}
	if r.TLSFailed && r.TLS.Enabled && r.TLS == m.state.Trial {
		m.failed[r.TLS] = tlsFailure{clock.Now(), r.Error}
	}

	f := cluster.ConnectionFact{BaselineTLS: m.state.Baseline, Encrypted: m.state.Encrypted, NeedsTLS: m.minimum(facts).Encrypted,
		Support: m.own.support, CertHostname: m.own.name}
	if want, drifted := m.drift(facts); drifted {
		f.Drifted = sameLogin(want, m.accepted)
	}
	f.Problem, f.UnfitReason = m.problems(facts)
	return f
}

// deniedAgain is the pause before a channel that the source still refuses gets the same
// settings again.
const deniedAgain = 5 * time.Second

// drift returns the wanted settings, and whether the running channel differs from them.
func (m *channelManager) drift(facts map[cluster.NodeName]cluster.Fact) (want db.Source, drifted bool) {
	r := m.observed.Replica
	if r.Source == "" || !r.Started {
		return want, false
	}
	want = m.wanted(r.Source, facts)
	return want, r.TLS != want.TLS || r.User != want.Account.User || r.TLSFailed && r.Host != want.ServerName() ||
		m.state.Password != "" && m.state.Password != passwordDigest(want.Account.Password) ||
		r.Denied && clock.Now().Sub(m.configured) >= deniedAgain
}

func sameLogin(a, b db.Source) bool {
	return a.Node == b.Node && a.Account == b.Account && a.TLS == b.TLS
}

// problems returns the detail of the condition ReplicationTLS, and why this server should
// not become the primary.
func (m *channelManager) problems(facts map[cluster.NodeName]cluster.Fact) (problem, unfit string) {
	var all []string
	policy, r := m.policy(), m.observed.Replica
	if m.own.err != nil {
		wouldFail := func(f cluster.ConnectionFact) bool {
			return f.Encrypted && (m.own.support == cluster.TLSNone || f.BaselineTLS.Verify && f.BaselineTLS.CA == m.own.ca)
		}
		if slices.ContainsFunc(append(m.peers(facts), m.minimum(facts)), wouldFail) && !m.agent.Config.Self().Never {
			unfit = "encrypted channels could not replicate from it: " + m.own.err.Error()
		}
		if policy.TLS || unfit != "" {
			all = append(all, m.own.err.Error())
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
		if f, has := m.failed[strictest]; has {
			text += ": " + f.why
		}
		all = append(all, text)
	}
	return strings.Join(all, "; "), unfit
}
