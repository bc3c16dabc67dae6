package recovery

import (
	"context"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestMayDefendVIP_YieldsOnlyToNodeThatMayHaveRecovered(t *testing.T) {
	c := &config.Config{Node: "db1", Nodes: []config.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole}}}
	for name, tt := range map[string]struct {
		claimant                        cluster.NodeName
		err                             error
		hasVirtualMAC, hasContact, want bool
	}{
		"silent node":    {claimant: "db2", err: context.DeadlineExceeded},
		"virtual MAC":    {hasVirtualMAC: true, err: context.DeadlineExceeded},
		"unmanaged host": {err: context.DeadlineExceeded, want: true},
		"stopped agent":  {claimant: "db2", err: syscall.ECONNREFUSED, want: true},
		"recent contact": {claimant: "db2", err: context.DeadlineExceeded, hasContact: true, want: true},
	} {
		m := &Manager{opts: Options{Config: c, ActiveConfig: func() *config.Config { return c }}, link: failingLink{err: tt.err}}
		m.mayMissRecovery.Store(!tt.hasContact)
		if got := m.MayDefendVIP(t.Context(), tt.claimant, tt.hasVirtualMAC); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
