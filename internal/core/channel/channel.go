// Package channel decides which TLS options a replication channel gets.
//
// The channel's existing TLS options are the minimum. The configuration can only strengthen these
// options, and only as far as the servers support the stronger options. So Baton never downgrades a
// channel, and a TLS setting that cannot be used does not stop a working channel.
package channel

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TLSPolicy is the replication TLS that the configuration requires.
type TLSPolicy struct {
	TLS bool
	CA  string // path of the CA file; if empty, any certificate is accepted
}

// IsMetBy reports whether a channel with the given options satisfies the policy.
func (p TLSPolicy) IsMetBy(t cluster.ChannelTLS) bool {
	return !p.TLS || t.Enabled && (p.CA == "" || t.Verify && t.CA == p.CA)
}

// TLSState is the TLS state of a node's own replication channel. It is stored on disk.
type TLSState struct {
	Baseline  cluster.ChannelTLS `json:"found,omitzero"`
	Encrypted bool               `json:"encrypted,omitempty"` // the channel has connected to a source that offered TLS
	// Trial holds TLS options that Baton has set on the replication channel, but with which the
	// channel has not connected yet. Trial is stored separately from Baseline, so that Baton can
	// revert the options even after an agent restart.
	Trial cluster.ChannelTLS `json:"trial,omitzero"`
}

// WithObservation returns the TLS state updated from the replica's current status. source is the
// level of TLS support of the server that the replica replicates from.
//
// Baton records a trial before it sets the options, so the status may still show the previous ones.
// Such a status neither ends the trial nor turns the options of an earlier trial into the baseline.
func (m TLSState) WithObservation(replica cluster.ReplicaFact, source cluster.TLSSupport, policy TLSPolicy) TLSState {
	switch {
	case !replica.TLS.Enabled && replica.Receiver && replica.Source != "" && !policy.TLS:
		return TLSState{} // the operator has turned TLS off, and the configuration allows it
	case !replica.TLS.Enabled:
	case replica.Receiver:
		m.Baseline, m.Encrypted = replica.TLS, m.Encrypted || source.AcceptsTLS()
		if replica.TLS == m.Trial || policy.IsMetBy(replica.TLS) {
			m.Trial = cluster.ChannelTLS{}
		}
	case !m.isTrial(replica.TLS, policy):
		m.Baseline = replica.TLS
	}
	return m
}

// isTrial reports whether options are those of the current trial, or the stricter ones that Baton
// tries first.
func (m TLSState) isTrial(options cluster.ChannelTLS, p TLSPolicy) bool {
	return options == m.Trial || m.Trial.Enabled && p.CA != "" && options == withVerification(m.Baseline, p)
}

func withVerification(t cluster.ChannelTLS, p TLSPolicy) cluster.ChannelTLS {
	t.Enabled, t.Verify, t.CA = true, true, p.CA
	return t
}

// StrictestPeerTLS returns the connection settings of the peer with the strictest TLS options. A
// node inherits these settings if it never had a replication channel, such as the primary of a
// cluster that existed before Baton was installed.
func StrictestPeerTLS(peers []cluster.ConnectionFact) (strictest cluster.ConnectionFact) {
	rank := func(f cluster.ConnectionFact) (n int) {
		for _, has := range []bool{f.BaselineTLS.Enabled, f.Encrypted, f.BaselineTLS.Verify, f.BaselineTLS.CA != "", f.BaselineTLS.Cert != ""} {
			if n <<= 1; has {
				n++
			}
		}
		return n
	}
	for _, f := range peers {
		if rank(f) > rank(strictest) {
			strictest = f
		}
	}
	return strictest
}

// WeakestTLSSupport returns the lowest known level of TLS support in all. Baton never reverts a TLS
// upgrade of a replication channel. So it upgrades a channel only to a level that every possible
// primary supports.
func WeakestTLSSupport(all []cluster.TLSSupport) cluster.TLSSupport {
	for _, s := range []cluster.TLSSupport{cluster.TLSNone, cluster.TLSUnverified} {
		if slices.Contains(all, s) {
			return s
		}
	}
	return cluster.TLSUsable
}

// ChooseTLS returns the strictest options that the policy requires, that the servers support, and
// that have not failed. The result is never weaker than minimum.
func ChooseTLS(minimum cluster.ChannelTLS, p TLSPolicy, support cluster.TLSSupport,
	hasFailed func(cluster.ChannelTLS) bool) cluster.ChannelTLS {
	if !p.TLS || support == cluster.TLSNone {
		return minimum
	}
	encrypted := minimum
	encrypted.Enabled = true
	verified := withVerification(minimum, p)
	switch {
	case p.CA != "" && support != cluster.TLSUnverified && !hasFailed(verified):
		return verified
	case !hasFailed(encrypted):
		return encrypted
	}
	return minimum
}
