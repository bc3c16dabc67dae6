package channel

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

var (
	plain     = cluster.ChannelTLS{}
	encrypted = cluster.ChannelTLS{Enabled: true}
	verified  = cluster.ChannelTLS{Enabled: true, Verify: true, CA: "/ca.pem"}
	adopted   = cluster.ChannelTLS{Enabled: true, Verify: true, CA: "/old.pem", Cert: "/c.pem", Key: "/k.pem"}
	strict    = Policy{TLS: true, CA: "/ca.pem"}
)

func TestChoose(t *testing.T) {
	newCA := adopted
	newCA.CA = strict.CA
	for name, tt := range map[string]struct {
		minimum cluster.ChannelTLS
		policy  Policy
		support cluster.TLSSupport
		failed  []cluster.ChannelTLS
		want    cluster.ChannelTLS
	}{
		"no key, plain":           {plain, Policy{}, cluster.TLSUsable, nil, plain},
		"no key, adopted":         {adopted, Policy{}, cluster.TLSNone, nil, adopted},
		"tls":                     {plain, Policy{TLS: true}, cluster.TLSUsable, nil, encrypted},
		"tls keeps verification":  {adopted, Policy{TLS: true}, cluster.TLSUsable, nil, adopted},
		"tls and ca":              {plain, strict, cluster.TLSUsable, nil, verified},
		"new CA keeps the client": {adopted, strict, cluster.TLSUsable, nil, newCA},
		"wrong CA keeps the old":  {adopted, strict, cluster.TLSUnverified, nil, adopted},
		"no certificates":         {plain, strict, cluster.TLSNone, nil, plain},
		"unverifiable":            {plain, strict, cluster.TLSUnverified, nil, encrypted},
		"verification failed":     {plain, strict, cluster.TLSUsable, []cluster.ChannelTLS{verified}, encrypted},
		"all failed":              {plain, strict, cluster.TLSUsable, []cluster.ChannelTLS{verified, encrypted}, plain},
		"no fallback":             {verified, strict, cluster.TLSNone, []cluster.ChannelTLS{verified}, verified},
	} {
		got := Choose(tt.minimum, tt.policy, tt.support, func(o cluster.ChannelTLS) bool { return slices.Contains(tt.failed, o) })
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestMemoryObserve(t *testing.T) {
	known := Memory{Found: adopted, Encrypted: true}
	connected := func(o cluster.ChannelTLS) cluster.ReplicaFact {
		return cluster.ReplicaFact{Source: "db1", Receiver: true, TLS: o}
	}
	for name, tt := range map[string]struct {
		before  Memory
		replica cluster.ReplicaFact
		source  cluster.TLSSupport
		policy  Policy
		want    Memory
	}{
		"adoption":             {Memory{}, connected(adopted), cluster.TLSUsable, Policy{}, known},
		"stopped channel":      {Memory{}, cluster.ReplicaFact{TLS: adopted}, cluster.TLSUsable, Policy{}, Memory{Found: adopted}},
		"promotion":            {known, cluster.ReplicaFact{}, cluster.TLSUnknown, Policy{}, known},
		"back-fill":            {known, cluster.ReplicaFact{Foreign: "127.0.0.1:1", Receiver: true}, "", Policy{}, known},
		"turned off":           {known, connected(plain), cluster.TLSUsable, Policy{}, Memory{}},
		"drift":                {known, connected(plain), cluster.TLSUsable, strict, known},
		"silent plain text":    {Memory{}, connected(encrypted), cluster.TLSNone, Policy{}, Memory{Found: encrypted}},
		"trial is no minimum":  {Memory{Trial: verified}, cluster.ReplicaFact{TLS: verified}, "", strict, Memory{Trial: verified}},
		"trial that connected": {Memory{Trial: adopted}, connected(adopted), cluster.TLSUsable, strict, known},
	} {
		if got := tt.before.Observe(tt.replica, tt.source, tt.policy); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestInherit_TakesStrictestChannel(t *testing.T) {
	got := Inherit([]cluster.ConnectionFact{{}, {Found: encrypted}, {Found: adopted}, {Found: verified}})
	if got.Found != adopted {
		t.Errorf("got %+v", got.Found)
	}
}
