package drill

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// networkBlockTable returns the nftables table with which a drill blocks the network. Its name
// cannot collide with a cluster's normal firewall table, because cluster names contain no
// underscore. `baton clean` recognizes both tables.
func networkBlockTable(cluster string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: "baton_drill_" + cluster}
}

// blockNetwork drops all traffic of this host, except on the loopback interface. The kernel ends
// the block automatically after the given duration: the drop rule matches an nftables set whose
// elements expire then.
func blockNetwork(cluster string, duration time.Duration) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("connect to nftables: %w", err)
	}
	table := c.AddTable(networkBlockTable(cluster))
	while := &nftables.Set{Table: table, Name: "while", KeyType: nftables.TypeNFProto, HasTimeout: true}
	if err := c.AddSet(while, []nftables.SetElement{
		{Key: []byte{unix.NFPROTO_IPV4}, Timeout: duration}, {Key: []byte{unix.NFPROTO_IPV6}, Timeout: duration},
	}); err != nil {
		return fmt.Errorf("block this host's network traffic: %w", err)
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
		const loopback = 1 // interface index of lo on every host
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: at.on, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{loopback, 0, 0, 0}},
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
			&expr.Lookup{SourceRegister: 1, SetName: while.Name, SetID: while.ID},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("block this host's network traffic: %w", err)
	}
	return nil
}

// restoreNetwork deletes the drill's table. It succeeds if the table does not exist.
func restoreNetwork(cluster string) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("connect to nftables: %w", err)
	}
	c.DelTable(networkBlockTable(cluster))
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unblock this host's network traffic: %w", err)
	}
	return nil
}
