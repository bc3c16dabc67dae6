package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/channel"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Intervals and deadline of the checks behind channelManager.
const (
	channelTick      = 200 * time.Millisecond
	certificateEvery = 10 * time.Second // a server can load another certificate without a restart
	loginRetryMost   = time.Minute
	channelCall      = 3 * time.Second
)

// certificateCheck is the result of checking this server's own certificate.
type certificateCheck struct {
	support cluster.TLSSupport
	err     error  // why the support is less than usable
	ca      string // the file that it was verified with
	name    string
	files   cluster.ChannelTLS
}

// watchCertificate checks this server's certificate until ctx ends: periodically, and as
// soon as the server has restarted or another CA applies.
func (m *channelManager) watchCertificate(ctx context.Context) {
	var checked string
	var due cluster.Instant
	clock.Every(ctx, channelTick, func() {
		facts := m.facts()
		m.mu.Lock()
		start, ca := m.observed.Incarnation, m.policy().CA
		for _, f := range []cluster.ConnectionFact{m.minimum(facts), channel.StrictestPeer(m.peers(facts))} {
			if f.BaselineTLS.Verify {
				ca = cmp.Or(ca, localFiles(f.BaselineTLS, m.own.files).CA)
			}
		}
		m.mu.Unlock()
		if start == "" || checked == start+ca && clock.Now() < due {
			return
		}

		checked, due = start+ca, clock.Now().Add(certificateEvery)
		result, err := m.checkCertificate(ctx, ca)
		if err != nil {
			m.agent.Log.Debug("check the server's certificate", "err", err)
			return
		}
		m.mu.Lock()
		m.own = result
		m.mu.Unlock()
	})
}

func (m *channelManager) checkCertificate(ctx context.Context, ca string) (certificateCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, channelCall)
	defer cancel()
	chain, err := m.server.Certificates(ctx)
	if err != nil {
		return certificateCheck{}, err
	}
	c := certificateCheck{support: cluster.TLSUsable, ca: ca}
	if c.files, err = m.server.TLSFiles(ctx); err != nil {
		return c, err
	}
	address := m.agent.Config.Self().Address
	if c.err = dbtls.Verify(ctx, chain, ca, address); len(chain) == 0 {
		c.support = cluster.TLSNone
		return c, nil
	}
	if c.err != nil {
		c.support = cluster.TLSUnverified
	}
	c.name = dbtls.HostName(ctx, chain[0], address)
	return c, nil
}

// watchDrift logs in to the source with the wanted settings whenever the channel differs
// from them, until ctx ends. Only a login that succeeds leads to a repair: during a password
// rotation the source may still have the old password, which the channel must keep.
func (m *channelManager) watchDrift(ctx context.Context) {
	var tried db.Source
	var circumstances, refusal string
	var due cluster.Instant
	var pause time.Duration
	report := func(why string) {
		if why != refusal {
			refusal = why
			m.agent.post(func(l *loop) { l.isRefused("trying the replication account", why) })
		}
	}
	clock.Every(ctx, channelTick, func() {
		if m.save(); m.agent.Config.Mode == cluster.ModeObserve {
			return
		}
		facts, now := m.facts(), clock.Now()
		m.mu.Lock()
		if current := m.circumstances(facts); current != circumstances {
			circumstances, due, pause = current, 0, 0
			clear(m.failed)
		}
		want, drifted := m.drift(facts)
		isAccepted, r := sameLogin(want, m.accepted), m.observed.Replica
		if !drifted {
			m.accepted, tried = db.Source{}, db.Source{}
		}
		m.mu.Unlock()
		switch {
		case !drifted:
			report("")
			return
		case !sameLogin(want, tried):
			pause = 0
		case isAccepted, now < due:
			return
		}

		tried, pause = want, min(max(time.Second, 2*pause), loginRetryMost)
		if !r.Receiver {
			pause = time.Second // as often as the server itself tries
		}
		due = now.Add(pause)
		report(m.tryLogin(ctx, want))
	})
	m.save()
}

// circumstances changes whenever a login or TLS options that failed deserve another try.
func (m *channelManager) circumstances(facts map[cluster.NodeName]cluster.Fact) string {
	r := m.observed.Replica
	text := fmt.Sprintf("%p %s %t", m.agent.inForce(), facts[r.Source].Agent, r.Denied)
	for _, f := range m.peers(facts) {
		text += " " + string(f.Support) + f.CertHostname
	}
	return text
}

// tryLogin records the result of a login to the source, and returns the reason if the source
// refuses the account.
func (m *channelManager) tryLogin(ctx context.Context, want db.Source) (refusal string) {
	ctx, cancel := context.WithTimeout(ctx, channelCall)
	defer cancel()
	err := m.server.TrySource(ctx, want)
	m.mu.Lock()
	defer m.mu.Unlock()
	refused, isRefused := errors.AsType[*db.RefusedError](err)
	switch {
	case err == nil:
		m.accepted = want
	case dbtls.IsError(err):
		if r := m.observed.Replica; r.Denied && r.TLS == want.TLS {
			m.accepted = want // the server completes a handshake that this program does not
		} else {
			m.failed[want.TLS] = tlsFailure{clock.Now(), err.Error()}
		}
	case isRefused:
		return fmt.Sprintf("%s: %v", want.Node, refused)
	}
	return ""
}
