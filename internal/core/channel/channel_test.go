package channel

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

var (
	plainChannel     = cluster.ChannelTLS{}
	encryptedChannel = cluster.ChannelTLS{Enabled: true}
	verifiedChannel  = cluster.ChannelTLS{Enabled: true, Verify: true, CA: "/ca.pem"}
	adoptedChannel   = cluster.ChannelTLS{Enabled: true, Verify: true, CA: "/old.pem", Cert: "/c.pem", Key: "/k.pem"}
	strictPolicy     = TLSPolicy{TLS: true, CA: "/ca.pem"}
)

func TestChooseTLS_PicksStrictestUsableOptions(t *testing.T) {
	newCA := adoptedChannel
	newCA.CA = strictPolicy.CA
	for name, tt := range map[string]struct {
		minimum cluster.ChannelTLS
		policy  TLSPolicy
		support cluster.TLSSupport
		failed  []cluster.ChannelTLS
		want    cluster.ChannelTLS
	}{
		"TLS not configured, plain channel":     {plainChannel, TLSPolicy{}, cluster.TLSUsable, nil, plainChannel},
		"TLS not configured, adopted channel":   {adoptedChannel, TLSPolicy{}, cluster.TLSNone, nil, adoptedChannel},
		"tls":                                   {plainChannel, TLSPolicy{TLS: true}, cluster.TLSUsable, nil, encryptedChannel},
		"tls keeps verification":                {adoptedChannel, TLSPolicy{TLS: true}, cluster.TLSUsable, nil, adoptedChannel},
		"tls and ca":                            {plainChannel, strictPolicy, cluster.TLSUsable, nil, verifiedChannel},
		"a new CA keeps the client certificate": {adoptedChannel, strictPolicy, cluster.TLSUsable, nil, newCA},
		"a wrong CA keeps the old options":      {adoptedChannel, strictPolicy, cluster.TLSUnverified, nil, adoptedChannel},
		"no certificates":                       {plainChannel, strictPolicy, cluster.TLSNone, nil, plainChannel},
		"unverifiable":                          {plainChannel, strictPolicy, cluster.TLSUnverified, nil, encryptedChannel},
		"verification failed":                   {plainChannel, strictPolicy, cluster.TLSUsable, []cluster.ChannelTLS{verifiedChannel}, encryptedChannel},
		"all failed":                            {plainChannel, strictPolicy, cluster.TLSUsable, []cluster.ChannelTLS{verifiedChannel, encryptedChannel}, plainChannel},
		"no fallback":                           {verifiedChannel, strictPolicy, cluster.TLSNone, []cluster.ChannelTLS{verifiedChannel}, verifiedChannel},
	} {
		got := ChooseTLS(tt.minimum, tt.policy, tt.support, func(o cluster.ChannelTLS) bool { return slices.Contains(tt.failed, o) })
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestTLSState_RecordsObservedTLSOptionsOfChannel(t *testing.T) {
	known := TLSState{Baseline: adoptedChannel, Encrypted: true}
	connected := func(o cluster.ChannelTLS) cluster.ReplicaFact {
		return cluster.ReplicaFact{Source: "db1", Receiver: true, TLS: o}
	}
	for name, tt := range map[string]struct {
		before  TLSState
		replica cluster.ReplicaFact
		source  cluster.TLSSupport
		policy  TLSPolicy
		want    TLSState
	}{
		"adoption":        {TLSState{}, connected(adoptedChannel), cluster.TLSUsable, TLSPolicy{}, known},
		"stopped channel": {TLSState{}, cluster.ReplicaFact{TLS: adoptedChannel}, cluster.TLSUsable, TLSPolicy{}, TLSState{Baseline: adoptedChannel}},
		"promotion":       {known, cluster.ReplicaFact{}, cluster.TLSUnknown, TLSPolicy{}, known},
		"back-fill":       {known, cluster.ReplicaFact{Foreign: "127.0.0.1:1", Receiver: true}, "", TLSPolicy{}, known},
		"turned off":      {known, connected(plainChannel), cluster.TLSUsable, TLSPolicy{}, TLSState{}},
		"drift":           {known, connected(plainChannel), cluster.TLSUsable, strictPolicy, known},
		"fallback to plain text without an error": {TLSState{}, connected(encryptedChannel), cluster.TLSNone, TLSPolicy{}, TLSState{Baseline: encryptedChannel}},
		"trial options are not the baseline":      {TLSState{Trial: verifiedChannel}, cluster.ReplicaFact{TLS: verifiedChannel}, "", strictPolicy, TLSState{Trial: verifiedChannel}},
		"trial that connected":                    {TLSState{Trial: adoptedChannel}, connected(adoptedChannel), cluster.TLSUsable, strictPolicy, known},
		"trial not yet set": {TLSState{Trial: verifiedChannel}, connected(encryptedChannel), cluster.TLSUsable, strictPolicy,
			TLSState{Baseline: encryptedChannel, Encrypted: true, Trial: verifiedChannel}},
		"second trial not yet set": {TLSState{Trial: encryptedChannel}, cluster.ReplicaFact{TLS: verifiedChannel}, "", strictPolicy, TLSState{Trial: encryptedChannel}},
		"operator's options during a trial": {TLSState{Trial: verifiedChannel}, cluster.ReplicaFact{TLS: adoptedChannel}, "", strictPolicy,
			TLSState{Baseline: adoptedChannel, Trial: verifiedChannel}},
		"trial no longer required": {TLSState{Trial: verifiedChannel}, connected(adoptedChannel), cluster.TLSUsable, TLSPolicy{}, known},
	} {
		if got := tt.before.WithObservation(tt.replica, tt.source, tt.policy); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestStrictestPeerTLS_PicksStrongestOptions(t *testing.T) {
	got := StrictestPeerTLS([]cluster.ConnectionFact{{}, {BaselineTLS: encryptedChannel}, {BaselineTLS: adoptedChannel}, {BaselineTLS: verifiedChannel}})
	if got.BaselineTLS != adoptedChannel {
		t.Errorf("got %+v", got.BaselineTLS)
	}
}
