package dbhost

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/channel"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Intervals and timeouts of the replicationChannelManager's checks.
const (
	channelPollInterval      = 200 * time.Millisecond
	certificateCheckInterval = 10 * time.Second // repeated because a server can load a new certificate without a restart
	maxLoginRetryDelay       = time.Minute
	channelCallTimeout       = 3 * time.Second
)

// certificateCheckResult is the result of checking this server's own certificate.
type certificateCheckResult struct {
	support cluster.TLSSupport
	err     error  // why TLS is not usable
	ca      string // the CA file used for verification
	name    string
	chain   []*x509.Certificate
	files   cluster.ChannelTLS
}

// watchCertificate checks this server's certificate periodically, and immediately after a server
// restart or a change of the CA. It runs until ctx is cancelled.
func (m *replicationChannelManager) watchCertificate(ctx context.Context) {
	var checked string
	var due cluster.Instant
	clock.RunEvery(ctx, channelPollInterval, func() {
		facts := m.nodeFacts()
		m.mu.Lock()
		start, ca := m.observedServer.Incarnation, m.tlsPolicy().CA
		for _, f := range []cluster.ConnectionFact{m.minimumTLS(facts), channel.StrictestPeerTLS(m.peerTLSStates(facts))} {
			if f.BaselineTLS.Verify {
				ca = cmp.Or(ca, withLocalTLSFiles(f.BaselineTLS, m.ownCert.files).CA)
			}
		}
		m.mu.Unlock()
		if start == "" || checked == start+ca && m.clock.Now() < due {
			return
		}

		checked, due = start+ca, m.clock.Now().Add(certificateCheckInterval)
		result, err := m.checkCertificate(ctx, ca)
		if err != nil {
			m.log.Debug("failed to check the server's certificate", "err", err)
			return
		}
		m.mu.Lock()
		m.ownCert = result
		server, clientCert := m.observedServer, m.minimumTLS(facts).BaselineTLS.Cert
		m.mu.Unlock()
		detail, repair := describeCertificateExpiry(result, clientCert, server, m.wall())
		m.updateNode(func(n *node.Node) {
			n.Conditions.Set(cluster.ServerCertificateExpiring, detail)
			n.SetRepairCommand(cluster.ServerCertificateExpiring, repair)
		})
	})
}

func (m *replicationChannelManager) checkCertificate(ctx context.Context, ca string) (certificateCheckResult, error) {
	ctx, cancel := context.WithTimeout(ctx, channelCallTimeout)
	defer cancel()
	chain, err := m.server.Certificates(ctx)
	if err != nil {
		return certificateCheckResult{}, err
	}
	c := certificateCheckResult{support: cluster.TLSUsable, ca: ca, chain: chain}
	if c.files, err = m.server.TLSFiles(ctx); err != nil {
		return c, err
	}
	address := m.config.LocalNode().Address
	if c.err = dbtls.Verify(ctx, chain, ca, address); len(chain) == 0 {
		c.support = cluster.TLSNone
		return c, nil
	}
	if c.err != nil {
		c.support = cluster.TLSUnverified
	}
	c.name = dbtls.FindCertificateHostName(ctx, chain[0], address)
	return c, nil
}

// watchSettingsDrift runs until ctx is cancelled. Whenever the replication channel's settings
// differ from the desired ones, it tries to log in to the source with the desired settings. The
// channel is changed only after that login has succeeded. The reason is that, during a password
// rotation, the source may still have the old password.
func (m *replicationChannelManager) watchSettingsDrift(ctx context.Context) {
	var tried db.Source
	var fingerprint, refusal string
	var due cluster.Instant
	var pause time.Duration
	report := func(why string) {
		if why != refusal {
			refusal = why
			m.setAccountError("logging in with the replication account", why)
		}
	}
	clock.RunEvery(ctx, channelPollInterval, func() {
		if m.saveState(); m.config.Mode == cluster.ModeObserve {
			return
		}
		facts, now := m.nodeFacts(), m.clock.Now()
		m.mu.Lock()
		if current := m.loginRetryKey(facts); current != fingerprint {
			fingerprint, due, pause = current, 0, 0
			clear(m.tlsFailures)
		}
		want, drifted := m.detectSettingsDrift(facts)
		isAccepted, r := isSameLogin(want, m.acceptedLogin), m.observedServer.Replica
		if !drifted {
			m.acceptedLogin, tried = db.Source{}, db.Source{}
		}
		m.mu.Unlock()
		switch {
		case !drifted:
			report("")
			return
		case !isSameLogin(want, tried):
			pause = 0
		case isAccepted, now < due:
			return
		}

		tried, pause = want, min(max(time.Second, 2*pause), maxLoginRetryDelay)
		if !r.Receiver {
			pause = time.Second // retry as often as the server itself would reconnect
		}
		due = now.Add(pause)
		report(m.tryLogin(ctx, want))
	})
	m.saveState()
}

// loginRetryKey returns a summary of the state that affects the login to the source. When the
// string changes, a failed login and failed TLS options are tried again.
func (m *replicationChannelManager) loginRetryKey(facts map[cluster.NodeName]cluster.Fact) string {
	r := m.observedServer.Replica
	text := fmt.Sprintf("%p %s %t", m.activeConfig(), facts[r.Source].Agent, r.Denied)
	for _, f := range m.peerTLSStates(facts) {
		text += " " + string(f.Support) + f.CertHostname
	}
	return text
}

// tryLogin tries to log in to the source and records the result. It returns the reason if the
// source rejects the account.
func (m *replicationChannelManager) tryLogin(ctx context.Context, want db.Source) (refusal string) {
	ctx, cancel := context.WithTimeout(ctx, channelCallTimeout)
	defer cancel()
	err := m.server.CheckSourceLogin(ctx, want)
	m.mu.Lock()
	defer m.mu.Unlock()
	refused, isRefused := errors.AsType[*db.AccountRefusedError](err)
	switch {
	case err == nil:
		m.acceptedLogin = want
	case dbtls.IsError(err):
		if r := m.observedServer.Replica; r.Denied && r.TLS == want.TLS {
			m.acceptedLogin = want // TLS fails only for the agent; the server's own handshake works
		} else {
			m.recordTLSFailure(want.TLS, err.Error())
		}
	case isRefused:
		return fmt.Sprintf("%s: %v", want.Node, refused)
	}
	return ""
}
