package fence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// dryRunTableName is the table name for dry runs. It cannot collide with any cluster's firewall
// gate.
const dryRunTableName = "baton-check"

// CheckGateSupport tests whether this host supports the given firewall gate. The kernel validates
// the whole gate, including an open lease, and then discards it, because the transaction lacks its
// final message. `nft --check` works the same way. An existing gate is ignored.
//
// Errors: ErrUnavailable, ErrMissingKernelFeature.
func CheckGateSupport(ctx context.Context, cfg GateConfig) error {
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("gate of cluster %q: %w", cfg.Cluster, err)
	}
	g := &Gate{cfg: cfg, table: dryRunTableName, tableFlags: nftTableOwner | nftTablePersist}
	g.desired = desiredState{mode: Closed, leaseEnd: clock.Now().Add(time.Minute), blockedReplicas: cfg.peerNames()}
	for _, protocol := range []int{unix.NETLINK_SOCK_DIAG, unix.NETLINK_NETFILTER} {
		c, err := nlconn.Dial(protocol)
		if err != nil {
			return fmt.Errorf("check gate support: %w", wrapGateError("connect", err))
		}
		defer c.Close()
		g.nftConn = c // the last iteration leaves the netfilter connection here
	}

	tryBuild := func() error { return g.buildTable(false).dryRun(ctx, g.nftConn) }
	if err := g.sendBatchWithFallbacks(tryBuild); errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w: it rejects the gate's table: %w", ErrMissingKernelFeature, err)
	} else if err != nil {
		return wrapGateError("check gate support", err)
	}
	for _, g.desired.mode = range []Mode{Leased, RequestsPaused} {
		if err := tryBuild(); isUnsupported(err) || errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("%w: it cannot open the gate for a lease (meta time): %w", ErrMissingKernelFeature, err)
		} else if err != nil {
			return fmt.Errorf("check gate support: %w", err)
		}
	}
	return nil
}

// CheckSocketDestroySupport tests whether the kernel can destroy the sockets of other processes. It
// requests the destruction of a connection with port 0, which cannot exist.
//
// Errors: unix.EOPNOTSUPP if the kernel lacks support, unix.EPERM without CAP_NET_ADMIN.
func CheckSocketDestroySupport(ctx context.Context) error {
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("check support for destroying sockets: %w", err)
	}
	defer c.Close()
	if _, err = destroySockets(ctx, c, []diagSocket{{family: unix.AF_INET}}); err != nil {
		return fmt.Errorf("check support for destroying sockets: %w", err)
	}
	return nil
}

// dryRun makes the kernel validate the transaction without applying it.
func (b *nftBatch) dryRun(ctx context.Context, c *nlconn.Conn) error {
	if b.err != nil {
		return fmt.Errorf("encode nftables batch: %w", b.err)
	}
	return c.SendBatch(ctx, b.msgs, len(b.msgs)-1)
}
