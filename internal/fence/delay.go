package fence

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"
)

// DelayNewConns drops connection attempts from other hosts to localAddrs, for at most maxDelay.
// Existing connections are not affected. The delay ends early if DelayNewConns is called again
// without addresses, or if the firewall gate is closed or opened read-only.
func (g *Gate) DelayNewConns(ctx context.Context, localAddrs []netip.Addr, maxDelay time.Duration) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := newNftBatch(g.table)
	setDelayedAddrs(b, localAddrs, maxDelay)
	if err := b.commit(ctx, g.nftConn); err != nil {
		return fmt.Errorf("delay new connections to %v: firewall gate %s: %w", localAddrs, g.table, err)
	}
	return nil
}

func setDelayedAddrs(b *nftBatch, at []netip.Addr, d time.Duration) {
	for _, f := range ipFamilies() {
		elements := f.addrElements(at)
		for i := range elements {
			elements[i].timeout = d
		}
		b.flushSet(delayedAddrsSet + f.familySuffix)
		b.addElements(delayedAddrsSet+f.familySuffix, elements)
	}
}

// matchLoopback compares a packet's input or output interface with the loopback interface.
func matchLoopback(side expr.MetaKey, op expr.CmpOp) []expr.Any {
	const loopback = 1 // the index of lo, in every network namespace
	return []expr.Any{
		&expr.Meta{Key: side, Register: 1},
		&expr.Cmp{Op: op, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, loopback)},
	}
}
