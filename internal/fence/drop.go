package fence

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// DropConnections drops all packets between a local TCP port and the given remote ends, each until
// its deadline, so that the remote end does not learn when the connection is closed. It replaces
// the previous list, and an empty list removes the table. The table is separate from the firewall
// gate.
func DropConnections(ctx context.Context, clusterName string, port uint16, until map[netip.AddrPort]time.Time) error {
	c, err := nlconn.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return wrapGateError("drop connections", err)
	}
	defer c.Close()

	b := newNftBatch(TableName(clusterName) + "/dropped")
	b.addTable(0, "") // create the table first, so that deleting it cannot fail
	b.deleteTable()
	if len(until) > 0 {
		b.addTable(0, "connections of foreign replicas, dropped by baton")
		b.addChain(chain{name: chainInput, isBaseChain: true, hook: unix.NF_INET_LOCAL_IN, priority: gatePriority - 1})
		b.addChain(chain{name: chainOutput, isBaseChain: true, hook: unix.NF_INET_LOCAL_OUT, priority: gatePriority - 1})
	}
	for remote, end := range until {
		for _, r := range packetDropRules(port, remote, end) {
			b.addRule(r)
		}
	}
	return wrapGateError(fmt.Sprintf("drop connections to port %d", port), b.commit(ctx, c))
}

func packetDropRules(port uint16, remote netip.AddrPort, end time.Time) []rule {
	equals := func(load []expr.Any, value []byte) []expr.Any {
		return concatExprs(load, singleExpr(&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value}))
	}
	f := ipFamilies()[0]
	if !remote.Addr().Is4() {
		f = ipFamilies()[1]
	}
	addr, drop := remote.Addr().AsSlice(), concatExprs(matchTimeBefore(end), verdict(expr.VerdictDrop))
	return []rule{
		{chainInput, "from a foreign replica", concatExprs(matchTCP(), f.matchFamily(), equals(f.loadAddr(f.saddr), addr),
			equals(loadSrcPort(), portKey(remote.Port())), equals(loadDstPort(), portKey(port)), drop)},
		{chainOutput, "to a foreign replica", concatExprs(matchTCP(), f.matchFamily(), equals(f.loadAddr(f.daddr), addr),
			equals(loadDstPort(), portKey(remote.Port())), equals(loadSrcPort(), portKey(port)), drop)},
	}
}
