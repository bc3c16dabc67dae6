package fence

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

func TestCheck_OldKernels(t *testing.T) {
	s := newNamespace(t)
	for missingFeature, want := range map[nlconn.Feature]error{
		nlconn.SetConcat: nil, nlconn.MetaTime: ErrIncomplete, nlconn.FilterChain: ErrUnavailable,
	} {
		t.Setenv(nlconn.MissingFeaturesEnv, string(missingFeature))
		err := s.run(func() error { return Check(t.Context(), testConfig()) })
		if !errors.Is(err, want) || errors.Is(err, ErrIncomplete) && errors.Is(err, ErrUnavailable) {
			t.Errorf("without %s: %v, want %v", missingFeature, err, want)
		}
	}
}

func TestGate_WithoutSetConcatIsAdoptedOpen(t *testing.T) {
	t.Setenv(nlconn.MissingFeaturesEnv, string(nlconn.SetConcat))
	s := newNamespace(t)
	g := openGate(s, testConfig())
	if err := errors.Join(g.OpenUntil(t.Context(), clock.Now().Add(time.Hour)),
		g.Block(t.Context(), netip.MustParseAddrPort("10.0.0.2:3306"))); err != nil {
		t.Fatal(err)
	}
	g.Detach()
	if m := gateMode(t, openGate(s, testConfig())); m != Leased {
		t.Errorf("the next agent finds the gate %s, want %s", m, Leased)
	}
}

func TestKernelBounds_LessThanOneTickIsTooLate(t *testing.T) {
	if timeout, _, ok := kernelBounds(clock.Now().Add(9 * time.Millisecond)); ok {
		t.Errorf("the kernel would get a timeout of %v, which may never expire", timeout)
	}
}
