package fence

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// droppedSet is the nftables set of remote addresses and ports whose packets are dropped. It exists
// once for IPv4 and once for IPv6.
const droppedSet = "dropped"

// DropConnections drops all packets between a local TCP port and each given remote address and
// port, until the deadline of that remote end. The remote end therefore does not learn when the
// connection is closed. Each call replaces the previous list, and an empty list removes the
// nftables table. That table is separate from the firewall gate.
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
		b.addChainsBeforeGate()
		addDropRules(b, port, until)
	}
	return wrapGateError(fmt.Sprintf("drop connections to port %d", port), b.commit(ctx, c))
}

func addDropRules(b *nftBatch, port uint16, until map[netip.AddrPort]time.Time) {
	dropIfPort := concatExprs(singleExpr(&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: portKey(port)}), verdict(expr.VerdictDrop))
	for i, f := range ipFamilies() {
		set := droppedSet + f.familySuffix
		b.addSet(setSpec{name: set, key: nftables.MustConcatSetType(f.addrType, nftables.TypeInetService), flags: unix.NFT_SET_TIMEOUT}, uint32(i+1))
		for remote, end := range until {
			if left := time.Until(end); left > 0 && familySuffix(remote.Addr()) == f.familySuffix {
				b.addElements(set, []setElement{{key: encodeAddrPortKey(remote), timeout: left}})
			}
		}
		b.addRule(rule{chainInput, "from a foreign replica", concatExprs(f.matchAddrPorts(set, f.source()), loadDstPort(), dropIfPort)})
		b.addRule(rule{chainOutput, "to a foreign replica", concatExprs(f.matchAddrPorts(set, f.destination()), loadSrcPort(), dropIfPort)})
	}
}
