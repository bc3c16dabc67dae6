package fence

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

func TestCheckGateSupport_DetectsFeaturesMissingInOldKernels(t *testing.T) {
	s := newNamespace(t)
	for missingFeature, want := range map[nlconn.Feature]error{
		nlconn.SetConcat: nil, nlconn.MetaTime: ErrMissingKernelFeature, nlconn.FilterChain: ErrUnavailable,
	} {
		t.Setenv(nlconn.MissingFeaturesEnv, string(missingFeature))
		err := s.run(func() error { return CheckGateSupport(t.Context(), testConfig()) })
		if !errors.Is(err, want) || errors.Is(err, ErrMissingKernelFeature) && errors.Is(err, ErrUnavailable) {
			t.Errorf("without %s: %v, want %v", missingFeature, err, want)
		}
	}
}

func TestFirewallGate_StaysOpenWhenAdoptedOnKernelWithoutSetConcat(t *testing.T) {
	t.Setenv(nlconn.MissingFeaturesEnv, string(nlconn.SetConcat))
	s := newNamespace(t)
	g := openGate(s, testConfig())
	if err := errors.Join(g.OpenUntil(t.Context(), clock.Now().Add(time.Hour)),
		g.BlockReplicationSources(t.Context(), netip.MustParseAddrPort("10.0.0.2:3306"))); err != nil {
		t.Fatal(err)
	}
	g.Detach()
	if m := gateMode(t, openGate(s, testConfig())); m != Leased {
		t.Errorf("the next agent finds the gate %s, want %s", m, Leased)
	}
}

func TestKernelLeaseLimits_RejectsLeaseShorterThanOneKernelTick(t *testing.T) {
	if timeout, _, ok := kernelLeaseLimits(clock.Now().Add(9 * time.Millisecond)); ok {
		t.Errorf("the kernel would get a timeout of %v, which may never expire", timeout)
	}
}
