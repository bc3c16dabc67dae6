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

// table is a firewall table of this cluster's, in one family.
type table struct {
	name     string
	family   nftables.TableFamily
	priority *nftables.ChainPriority
	chains   []chain
	// version is the comment of every rule. Rules of other addresses have another one.
	version []byte
}

// chain is a base chain with its rules.
type chain struct {
	name  string
	rules [][]expr.Any
}

const (
	chainIn      = "in"
	chainOut     = "out"
	chainForward = "forward"
)

// hook is where a chain of the table is.
func (t table) hook(c chain) *nftables.ChainHook {
	hooks := map[string]*nftables.ChainHook{chainIn: nftables.ChainHookInput, chainOut: nftables.ChainHookOutput,
		chainForward: nftables.ChainHookForward}
	if t.family == nftables.TableFamilyARP { // it has hooks of its own: NF_ARP_IN, NF_ARP_OUT
		hooks = map[string]*nftables.ChainHook{chainIn: nftables.ChainHookRef(0), chainOut: nftables.ChainHookRef(1)}
	}
	return hooks[c.name]
}

// install puts tables in the place of those of their names, all at once or none.
func (s *Set) install(tables []table) error {
	return s.firewall.with(func(c *nftables.Conn) error { return install(c, tables) })
}

func install(c *nftables.Conn, tables []table) error {
	for _, t := range tables {
		at := &nftables.Table{Name: t.name, Family: t.family}
		c.AddTable(at) // so that there is one to delete, in the same transaction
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

// installed asks the kernel whether every rule of the tables is there.
func (s *Set) installed(tables []table) (are bool, err error) {
	err = s.firewall.with(func(c *nftables.Conn) (err error) {
		are, err = installed(c, tables)
		return err
	})
	return are, err
}

func installed(c *nftables.Conn, tables []table) (bool, error) {
	for _, t := range tables {
		there, err := listTables(c, t.name)
		i := slices.IndexFunc(there, func(at *nftables.Table) bool { return at.Family == t.family })
		if err != nil || i < 0 {
			return false, err
		}
		for _, of := range t.chains {
			rules, err := c.GetRules(there[i], &nftables.Chain{Table: there[i], Name: of.name})
			if err != nil {
				return false, fmt.Errorf("read table %s: %w", t.name, err)
			}
			others := func(r *nftables.Rule) bool { return t.version != nil && !bytes.Equal(r.UserData, t.version) }
			if len(rules) < len(of.rules) || slices.ContainsFunc(rules, others) {
				return false, nil
			}
		}
	}
	return true, nil
}

// uninstall removes the tables of a name, all at once or none, and returns them.
func (s *Set) uninstall(name string) (removed []Leftover, err error) {
	err = s.firewall.with(func(c *nftables.Conn) (err error) {
		removed, err = uninstall(c, name)
		return err
	})
	return removed, err
}

func uninstall(c *nftables.Conn, name string) (removed []Leftover, err error) {
	there, err := listTables(c, name)
	if err != nil || len(there) == 0 {
		return nil, err
	}
	for _, t := range there {
		c.DelTable(t)
		removed = append(removed, leftTable(t))
	}
	if err := c.Flush(); err != nil {
		return nil, fmt.Errorf("remove the tables %s from nftables: %w", name, err)
	}
	return removed, nil
}

// listTables returns the tables of a name, of all families.
func listTables(c *nftables.Conn, name string) ([]*nftables.Table, error) {
	all, err := c.ListTables()
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil // this kernel cannot have such tables, so there are none
	}
	if err != nil {
		return nil, fmt.Errorf("list nftables: %w", err)
	}
	return slices.DeleteFunc(all, func(t *nftables.Table) bool { return t.Name != name }), nil
}

func leftTable(t *nftables.Table) Leftover {
	families := map[nftables.TableFamily]string{nftables.TableFamilyARP: "arp", nftables.TableFamilyINet: "inet",
		nftables.TableFamilyIPv6: "ip6"}
	return Leftover{Table: families[t.Family] + " " + t.Name}
}

func match(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return compare(base, offset, expr.CmpOpEq, value)
}

func differs(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return compare(base, offset, expr.CmpOpNeq, value)
}

func compare(base expr.PayloadBase, offset uint32, op expr.CmpOp, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Op: op, Register: 1, Data: value},
	}
}

func icmpv6(kind byte) []expr.Any {
	return append([]expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{protoICMPv6}},
	}, match(expr.PayloadBaseTransportHeader, 0, []byte{kind})...)
}

func drop(conditions ...[]expr.Any) []expr.Any {
	return append(slices.Concat(conditions...), &expr.Verdict{Kind: expr.VerdictDrop})
}
