package vip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// firewallTable is one of this cluster's nftables tables, for one family.
type firewallTable struct {
	name     string
	family   nftables.TableFamily
	priority *nftables.ChainPriority
	chains   []firewallChain
	// version is the comment stored with every rule. It changes when the set of addresses changes.
	version []byte
}

// firewallChain is a base chain with its rules.
type firewallChain struct {
	name  string
	rules [][]expr.Any
}

const (
	chainIn      = "in"
	chainOut     = "out"
	chainForward = "forward"
)

// hook returns the netfilter hook for a chain of the table.
func (t firewallTable) hook(c firewallChain) *nftables.ChainHook {
	hooks := map[string]*nftables.ChainHook{chainIn: nftables.ChainHookInput, chainOut: nftables.ChainHookOutput,
		chainForward: nftables.ChainHookForward}
	if t.family == nftables.TableFamilyARP { // ARP has its own hooks: NF_ARP_IN and NF_ARP_OUT
		hooks = map[string]*nftables.ChainHook{chainIn: nftables.ChainHookRef(0), chainOut: nftables.ChainHookRef(1)}
	}
	return hooks[c.name]
}

// applyTables atomically installs the nftables tables, replacing any existing tables with the same
// names.
func (s *Set) applyTables(tables []firewallTable) error {
	return s.firewall.withConn(func(c *nftables.Conn) error { return installTables(c, tables) })
}

func installTables(c *nftables.Conn, tables []firewallTable) error {
	for _, t := range tables {
		at := &nftables.Table{Name: t.name, Family: t.family}
		c.AddTable(at) // Add the table first, so that deleting it cannot fail.
		c.DelTable(at)
		c.AddTable(at)
		for _, of := range t.chains {
			chain := c.AddChain(&nftables.Chain{Name: of.name, Table: at, Type: nftables.ChainTypeFilter,
				Hooknum: t.hook(of), Priority: t.priority})
			for _, exprs := range of.rules {
				c.AddRule(&nftables.Rule{Table: at, Chain: chain, Exprs: exprs, UserData: t.version})
			}
		}
	}
	return c.Flush()
}

// hasTables reports whether the kernel has every rule of the tables.
func (s *Set) hasTables(tables []firewallTable) (installed bool, err error) {
	err = s.firewall.withConn(func(c *nftables.Conn) (err error) {
		installed, err = areTablesInstalled(c, tables)
		return err
	})
	return installed, err
}

func areTablesInstalled(c *nftables.Conn, tables []firewallTable) (bool, error) {
	for _, t := range tables {
		there, err := listTables(c, t.name)
		i := slices.IndexFunc(there, func(at *nftables.Table) bool { return at.Family == t.family })
		if err != nil || i < 0 {
			return false, err
		}
		for _, of := range t.chains {
			rules, err := c.GetRules(there[i], &nftables.Chain{Table: there[i], Name: of.name})
			if err != nil {
				return false, fmt.Errorf("read nftables table %s: %w", t.name, err)
			}
			others := func(r *nftables.Rule) bool { return t.version != nil && !bytes.Equal(r.UserData, t.version) }
			if len(rules) < len(of.rules) || slices.ContainsFunc(rules, others) {
				return false, nil
			}
		}
	}
	return true, nil
}

// removeTables atomically removes all tables with the given name and returns them.
func (s *Set) removeTables(name string) (removed []HostResource, err error) {
	err = s.firewall.withConn(func(c *nftables.Conn) (err error) {
		removed, err = deleteTablesByName(c, name)
		return err
	})
	return removed, err
}

func deleteTablesByName(c *nftables.Conn, name string) (removed []HostResource, err error) {
	there, err := listTables(c, name)
	if err != nil || len(there) == 0 {
		return nil, err
	}
	for _, t := range there {
		c.DelTable(t)
		removed = append(removed, resourceFromTable(t))
	}
	if err := c.Flush(); err != nil {
		return nil, fmt.Errorf("remove the tables %s from nftables: %w", name, err)
	}
	return removed, nil
}

// listTables returns the tables with the given name in all families.
func listTables(c *nftables.Conn, name string) ([]*nftables.Table, error) {
	all, err := c.ListTables()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil // this kernel does not support nftables, so no such tables exist
	}
	if err != nil {
		return nil, fmt.Errorf("list the nftables tables: %w", err)
	}
	return slices.DeleteFunc(all, func(t *nftables.Table) bool { return t.Name != name }), nil
}

func resourceFromTable(t *nftables.Table) HostResource {
	families := map[nftables.TableFamily]string{nftables.TableFamilyARP: "arp", nftables.TableFamilyINet: "inet",
		nftables.TableFamilyIPv6: "ip6"}
	return HostResource{Table: families[t.Family] + " " + t.Name}
}

func matchPayload(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return comparePayload(base, offset, expr.CmpOpEq, value)
}

func matchPayloadNotEqual(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return comparePayload(base, offset, expr.CmpOpNeq, value)
}

func comparePayload(base expr.PayloadBase, offset uint32, op expr.CmpOp, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Op: op, Register: 1, Data: value},
	}
}

func matchICMPv6Type(kind byte) []expr.Any {
	return append([]expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{protoICMPv6}},
	}, matchPayload(expr.PayloadBaseTransportHeader, 0, []byte{kind})...)
}

func dropRule(conditions ...[]expr.Any) []expr.Any {
	return append(slices.Concat(conditions...), &expr.Verdict{Kind: expr.VerdictDrop})
}
