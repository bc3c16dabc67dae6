package drill

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// cutTable is the drill's own. The gate has another name, for no cluster's has an underscore;
// `baton clean` knows both.
func cutTable(cluster string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: "baton_drill_" + cluster}
}

// cutNetwork has this host lose everything but what it says to itself. The kernel ends it by
// itself when the time is over: the rule holds as long as an element is in its set.
func cutNetwork(cluster string, lasts time.Duration) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	table := c.AddTable(cutTable(cluster))
	while := &nftables.Set{Table: table, Name: "while", KeyType: nftables.TypeNFProto, HasTimeout: true}
	if err := c.AddSet(while, []nftables.SetElement{
		{Key: []byte{unix.NFPROTO_IPV4}, Timeout: lasts}, {Key: []byte{unix.NFPROTO_IPV6}, Timeout: lasts},
	}); err != nil {
		return fmt.Errorf("cut the network: %w", err)
	}

	accept := nftables.ChainPolicyAccept
	for name, at := range map[string]struct {
		hook *nftables.ChainHook
		on   expr.MetaKey
	}{
		"input":  {nftables.ChainHookInput, expr.MetaKeyIIF},
		"output": {nftables.ChainHookOutput, expr.MetaKeyOIF},
	} {
		chain := c.AddChain(&nftables.Chain{Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: at.hook,
			Priority: nftables.ChainPriorityRaw, Policy: &accept})
		const loopback = 1 // the index of lo, on every host
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: at.on, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{loopback, 0, 0, 0}},
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
			&expr.Lookup{SourceRegister: 1, SetName: while.Name, SetID: while.ID},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("cut the network: %w", err)
	}
	return nil
}

// mendNetwork takes the table away. That it is gone is fine.
func mendNetwork(cluster string) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	c.DelTable(cutTable(cluster))
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("mend the network: %w", err)
	}
	return nil
}
