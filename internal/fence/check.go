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

// checkTable is a name that no cluster's gate has.
const checkTable = "baton-check"

// Check reports whether this host could have that gate. The kernel goes through
// the whole of it, an open lease included, and then forgets it: a transaction
// without its last message is thrown away, as `nft --check` does it. A gate that
// is there is not looked at.
//
// Errors: ErrUnavailable, ErrIncomplete.
func Check(ctx context.Context, cfg GateConfig) error {
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("gate of cluster %q: %w", cfg.Cluster, err)
	}
	g := &Gate{cfg: cfg, table: checkTable, flags: nftTableOwner | nftTablePersist}
	g.want = wanted{mode: Closed, until: clock.Now().Add(time.Minute), cut: cfg.peerNames()}
	for _, protocol := range []int{unix.NETLINK_SOCK_DIAG, unix.NETLINK_NETFILTER} {
		c, err := nlconn.Dial(protocol)
		if err != nil {
			return fmt.Errorf("rehearse the gate: %w", unavailable("connect", err))
		}
		defer c.Close()
		g.nft = c // the last one
	}

	rehearse := func() error { return g.build(false).rehearse(ctx, g.nft) }
	if err := g.withFallbacks(rehearse); errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w: it refuses the table: %w", ErrIncomplete, err)
	} else if err != nil {
		return unavailable("rehearse the gate", err)
	}
	for _, g.want.mode = range []Mode{Leased, Asking} {
		if err := rehearse(); isUnsupported(err) || errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("%w: it cannot open the gate for a lease (meta time): %w", ErrIncomplete, err)
		} else if err != nil {
			return fmt.Errorf("rehearse the gate: %w", err)
		}
	}
	return nil
}

// CheckDestroy reports whether this kernel can end connections of others. It is told to
// end one that cannot be, as no connection has port 0.
//
// Errors: unix.EOPNOTSUPP if it cannot, unix.EPERM without CAP_NET_ADMIN.
func CheckDestroy(ctx context.Context) error {
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("ask for the end of a connection: %w", err)
	}
	defer c.Close()
	if _, err = destroySockets(ctx, c, []diagSocket{{family: unix.AF_INET}}); err != nil {
		return fmt.Errorf("ask for the end of a connection: %w", err)
	}
	return nil
}

// rehearse has the kernel check the transaction and take nothing of it.
func (b *batch) rehearse(ctx context.Context, c *nlconn.Conn) error {
	if b.err != nil {
		return fmt.Errorf("encode nftables batch: %w", b.err)
	}
	return c.Change(ctx, b.msgs, len(b.msgs)-1)
}
