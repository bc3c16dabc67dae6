// Package channel decides which TLS options a replication channel gets.
//
// The options that a channel was found with are its minimum. The configuration can only
// add to them, and only as far as the servers support it: Baton never downgrades a channel,
// and an unusable setting does not stop a channel that works.
package channel

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Policy is what the configuration asks for.
type Policy struct {
	TLS bool
	CA  string // empty: any certificate is accepted
}

// IsMetBy reports whether a channel with these options does what the policy asks for.
func (p Policy) IsMetBy(t cluster.ChannelTLS) bool {
	return !p.TLS || t.Enabled && (p.CA == "" || t.Verify && t.CA == p.CA)
}

// Memory is what a node has learned about its own channel. It is stored on disk.
type Memory struct {
	Found     cluster.ChannelTLS `json:"found,omitzero"`
	Encrypted bool               `json:"encrypted,omitempty"` // as in cluster.ConnectionFact
	// Trial holds options that Baton has set and that have not connected yet. They are not
	// a minimum, so that Baton can withdraw them, also after a restart of the agent.
	Trial cluster.ChannelTLS `json:"trial,omitzero"`
}

// Observe returns the memory after an observation of the channel, whose source has the
// given support.
func (m Memory) Observe(r cluster.ReplicaFact, source cluster.TLSSupport, p Policy) Memory {
	switch {
	case !r.TLS.Enabled && r.Receiver && r.Source != "" && !p.TLS:
		return Memory{} // the operator has turned TLS off, and the configuration allows it
	case !r.TLS.Enabled:
	case r.Receiver:
		return Memory{Found: r.TLS, Encrypted: m.Encrypted || source.IsOffered()}
	case r.TLS != m.Trial:
		m.Found = r.TLS
	}
	return m
}

// Inherit returns the peer whose channel is the model for a node that has never had one,
// such as the primary of an adopted cluster: the one with the strictest options.
func Inherit(peers []cluster.ConnectionFact) (model cluster.ConnectionFact) {
	rank := func(f cluster.ConnectionFact) (n int) {
		for _, has := range []bool{f.Found.Enabled, f.Encrypted, f.Found.Verify, f.Found.CA != "", f.Found.Cert != ""} {
			if n <<= 1; has {
				n++
			}
		}
		return n
	}
	for _, f := range peers {
		if rank(f) > rank(model) {
			model = f
		}
	}
	return model
}

// Weakest returns the lowest known support. A channel is upgraded only as far as every
// server that can become primary supports it, because the upgrade is never taken back.
func Weakest(all []cluster.TLSSupport) cluster.TLSSupport {
	for _, s := range []cluster.TLSSupport{cluster.TLSNone, cluster.TLSUnverified} {
		if slices.Contains(all, s) {
			return s
		}
	}
	return cluster.TLSUsable
}

// Choose returns the strictest options that the policy asks for, the servers support and
// that have not failed. It never returns less than minimum.
func Choose(minimum cluster.ChannelTLS, p Policy, support cluster.TLSSupport,
	hasFailed func(cluster.ChannelTLS) bool) cluster.ChannelTLS {
	if !p.TLS || support == cluster.TLSNone {
		return minimum
	}
	encrypted := minimum
	encrypted.Enabled = true
	verified := encrypted
	verified.Verify, verified.CA = true, p.CA
	switch {
	case p.CA != "" && support != cluster.TLSUnverified && !hasFailed(verified):
		return verified
	case !hasFailed(encrypted):
		return encrypted
	}
	return minimum
}
