package fence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// dryRunTableName is the table name for dry runs. It cannot collide with any cluster's firewall
// gate.
const dryRunTableName = "baton-check"

// CheckFirewallGateSupport tests whether this host supports the given firewall gate, and returns the
// fallbacks that are needed for missing kernel features. The kernel validates the whole gate,
// including the rules that open it for a lease. The kernel then discards the gate, because the
// transaction lacks its final message. `nft --check` works the same way. An existing gate is
// ignored.
//
// Errors: ErrUnavailable, ErrMissingKernelFeature.
func CheckFirewallGateSupport(ctx context.Context, cfg GateConfig) (fallbacks []cluster.KernelFallback, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("gate of cluster %q: %w", cfg.Cluster, err)
	}
	g := &Gate{cfg: cfg, table: dryRunTableName, tableFlags: nftTableOwner | nftTablePersist}
	g.desired = desiredState{leaseEnd: clock.Now().Add(time.Minute), blockedReplicas: cfg.peerNames()}
	if g.diagConn, err = nlconn.Dial(unix.NETLINK_SOCK_DIAG); err != nil {
		return nil, fmt.Errorf("check kernel support for the firewall gate: %w", wrapGateError("connect", err))
	}
	defer g.diagConn.Close()
	if g.nftConn, err = nlconn.Dial(unix.NETLINK_NETFILTER); err != nil {
		return nil, fmt.Errorf("check kernel support for the firewall gate: %w", wrapGateError("connect", err))
	}
	defer g.nftConn.Close()
	if g.missingKernelFeatures, err = probeKernelFeatures(ctx, g.nftConn, g.diagConn); err != nil {
		return nil, err
	}

	tryBuild := func(m Mode) error { return g.buildTable(false, m, leaseTimerSetA).dryRun(ctx, g.nftConn) }
	if err := g.sendBatchWithFallbacks(func() error { return tryBuild(Closed) }); errors.Is(err, unix.EINVAL) {
		return nil, fmt.Errorf("%w: the kernel rejects the gate's table: %w", ErrMissingKernelFeature, err)
	} else if err != nil {
		return nil, wrapGateError("check gate support", err)
	}
	// Testing RequestsPaused is enough: its rules use every nftables expression that the other
	// modes use.
	if err := tryBuild(RequestsPaused); isUnsupportedByKernel(err) || errors.Is(err, unix.ENOENT) {
		return nil, fmt.Errorf("%w: the kernel cannot open the gate for a lease: %w", ErrMissingKernelFeature, err)
	} else if err != nil {
		return nil, fmt.Errorf("check kernel support for the firewall gate: %w", err)
	}
	return g.fallbacks(), nil
}

// missingKernelFeatures records which optional features the kernel lacks. The firewall gate uses a
// fallback for each of them.
type missingKernelFeatures struct {
	lacksMetaTime      bool // the kernel lacks `meta time`; see leaseTimer
	lacksSocketDestroy bool // the kernel cannot destroy sockets; see packetResetter
}

func (m missingKernelFeatures) fallbacks() (all []cluster.KernelFallback) {
	if m.lacksMetaTime {
		all = append(all, cluster.FallbackLeaseTimer)
	}
	if m.lacksSocketDestroy {
		all = append(all, cluster.FallbackResetPackets)
	}
	return all
}

// probeKernelFeatures detects which optional features the kernel lacks. It tries each feature in a
// way that changes nothing.
func probeKernelFeatures(ctx context.Context, nft, diag *nlconn.Conn) (m missingKernelFeatures, err error) {
	b := newNftBatch(dryRunTableName)
	b.addTable(0, "")
	b.addChain(chain{name: chainLeaseEnd})
	b.addRule(leaseDeadline{wallEnd: time.Now()}.acceptRule())
	err = b.dryRun(ctx, nft)
	if m.lacksMetaTime = isUnsupportedByKernel(err) || errors.Is(err, unix.ENOENT); err != nil && !m.lacksMetaTime {
		return m, wrapGateError("probe for meta time", err)
	}

	_, err = destroySockets(ctx, diag, []diagSocket{{family: unix.AF_INET}}) // this destroys nothing, because no connection has port 0
	m.lacksSocketDestroy = errors.Is(err, unix.EOPNOTSUPP)
	return m, nil
}

// dryRun makes the kernel validate the transaction without applying it.
func (b *nftBatch) dryRun(ctx context.Context, c *nlconn.Conn) error {
	if b.err != nil {
		return fmt.Errorf("encode nftables batch: %w", b.err)
	}
	return c.SendBatch(ctx, b.msgs, len(b.msgs)-1)
}
