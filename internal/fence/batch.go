package fence

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/kernel"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// Constants of linux/netfilter/nf_tables.h that x/sys does not have.
const (
	nftTableOwner   = 0x2  // NFT_TABLE_F_OWNER, Linux 5.12: only the creating socket can change the table
	nftTablePersist = 0x4  // NFT_TABLE_F_PERSIST, Linux 6.9: the table outlives its owner
	nftaTableUdata  = 6    // NFTA_TABLE_USERDATA: the attribute that stores the table's comment
	nftaTableOwner  = 7    // NFTA_TABLE_OWNER: the attribute that identifies the owning socket
	nftSetConcat    = 0x80 // NFT_SET_CONCAT, Linux 5.7: the set's key consists of several fields
	nftMetaTimeNS   = 30   // NFT_META_TIME_NS, Linux 5.4: the current time, as in `meta time`
	nfAccept        = 1    // NF_ACCEPT, of linux/netfilter.h
)

// nftBatch is one nftables transaction. The kernel applies it atomically, so no packet sees a
// partial change.
type nftBatch struct {
	table string
	msgs  []netlink.Message
	err   error
}

func newNftBatch(table string) *nftBatch {
	return &nftBatch{table: table, msgs: []netlink.Message{batchDelimiter(unix.NFNL_MSG_BATCH_BEGIN)}}
}

func batchDelimiter(kind netlink.HeaderType) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Type: kind, Flags: netlink.Request},
		// The data is a struct nfgenmsg: family, version and big-endian resource ID.
		Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES},
	}
}

// commit sends the transaction and waits until the kernel has applied it.
func (b *nftBatch) commit(ctx context.Context, conn *nlconn.Conn) error {
	if b.err != nil {
		return fmt.Errorf("encode nftables batch: %w", b.err)
	}
	last := len(b.msgs) - 1
	return conn.SendBatch(ctx, append(b.msgs, batchDelimiter(unix.NFNL_MSG_BATCH_END)), last)
}

// nftMessage encodes one nftables message for the inet family.
func nftMessage(kind int, flags netlink.HeaderFlags, attrs func(*netlink.AttributeEncoder)) (netlink.Message, error) {
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	attrs(ae)
	data, err := ae.Encode()
	return netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | kind),
			Flags: netlink.Request | flags,
		},
		Data: append([]byte{unix.NFPROTO_INET, unix.NFNETLINK_V0, 0, 0}, data...),
	}, err
}

func (b *nftBatch) addMessage(kind int, flags netlink.HeaderFlags, attrs func(*netlink.AttributeEncoder)) {
	m, err := nftMessage(kind, flags, attrs)
	if err != nil && b.err == nil {
		b.err = err
	}
	b.msgs = append(b.msgs, m)
}

func (b *nftBatch) addTable(flags uint32, comment string) {
	if flags != 0 {
		flags = kernel.ValueIfFeatureSupported(kernel.TableOwner, flags, 0x8000)
	}
	b.addMessage(unix.NFT_MSG_NEWTABLE, netlink.Create, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_TABLE_NAME, b.table)
		ae.Uint32(unix.NFTA_TABLE_FLAGS, flags)
		ae.Bytes(nftaTableUdata, userdata.AppendString(nil, userdata.TypeComment, comment))
	})
}

func (b *nftBatch) deleteTable() {
	b.addMessage(unix.NFT_MSG_DELTABLE, 0, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_TABLE_NAME, b.table)
	})
}

func (b *nftBatch) addChain(c chain) {
	b.addMessage(unix.NFT_MSG_NEWCHAIN, netlink.Create, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_CHAIN_TABLE, b.table)
		ae.String(unix.NFTA_CHAIN_NAME, c.name)
		if !c.isBaseChain {
			return
		}
		ae.Nested(unix.NFTA_CHAIN_HOOK, func(ae *netlink.AttributeEncoder) error {
			ae.Uint32(unix.NFTA_HOOK_HOOKNUM, c.hook)
			ae.Uint32(unix.NFTA_HOOK_PRIORITY, uint32(c.priority))
			return nil
		})
		ae.Uint32(unix.NFTA_CHAIN_POLICY, nfAccept)
		ae.String(unix.NFTA_CHAIN_TYPE, kernel.ValueIfFeatureSupported(kernel.FilterChain, "filter", "unknown"))
	})
}

// addChainsBeforeGate adds an input and an output chain that see packets before any firewall gate.
func (b *nftBatch) addChainsBeforeGate() {
	b.addChain(chain{name: chainInput, isBaseChain: true, hook: unix.NF_INET_LOCAL_IN, priority: gatePriority - 1})
	b.addChain(chain{name: chainOutput, isBaseChain: true, hook: unix.NF_INET_LOCAL_OUT, priority: gatePriority - 1})
}

func (b *nftBatch) addSet(s setSpec, id uint32) {
	flags := s.flags
	if flags&nftSetConcat != 0 {
		flags = kernel.ValueIfFeatureSupported(kernel.SetConcat, flags, 0x8000)
	}
	b.addMessage(unix.NFT_MSG_NEWSET, netlink.Create, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_SET_TABLE, b.table)
		ae.String(unix.NFTA_SET_NAME, s.name)
		ae.Uint32(unix.NFTA_SET_FLAGS, flags)
		ae.Uint32(unix.NFTA_SET_KEY_TYPE, s.key.GetNFTMagic())
		ae.Uint32(unix.NFTA_SET_KEY_LEN, s.key.Bytes)
		ae.Uint32(unix.NFTA_SET_ID, id)
		if s.flags&nftSetConcat != 0 {
			// Without the lengths of the key's fields, nft(8) prints the set incorrectly.
			ae.Nested(unix.NFTA_SET_DESC, func(ae *netlink.AttributeEncoder) error {
				ae.Nested(nftables.NFTA_SET_DESC_CONCAT, encodeSetKeyFieldLengths(s.key))
				return nil
			})
		}
	})
}

func encodeSetKeyFieldLengths(key nftables.SetDatatype) func(*netlink.AttributeEncoder) error {
	return func(ae *netlink.AttributeEncoder) error {
		for _, part := range nftables.ConcatSetTypeElements(key) {
			ae.Nested(unix.NFTA_LIST_ELEM, func(ae *netlink.AttributeEncoder) error {
				ae.Uint32(1 /* NFTA_SET_FIELD_LEN */, part.Bytes)
				return nil
			})
		}
		return nil
	}
}

// setElement is one key of an nftables set. With a zero timeout it never expires.
type setElement struct {
	key     []byte
	timeout time.Duration
	comment string
}

func (b *nftBatch) addElements(setName string, elems []setElement) {
	if len(elems) > 0 {
		b.addElementMessage(unix.NFT_MSG_NEWSETELEM, netlink.Create, setName, elems)
	}
}

func (b *nftBatch) addElementMessage(kind int, flags netlink.HeaderFlags, setName string, elems []setElement) {
	b.addMessage(kind, flags, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_SET_ELEM_LIST_TABLE, b.table)
		ae.String(unix.NFTA_SET_ELEM_LIST_SET, setName)
		ae.Nested(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func(ae *netlink.AttributeEncoder) error {
			for _, e := range elems {
				ae.Nested(unix.NFTA_LIST_ELEM, e.encode)
			}
			return nil
		})
	})
}

func (e setElement) encode(ae *netlink.AttributeEncoder) error {
	ae.Nested(unix.NFTA_SET_ELEM_KEY, func(ae *netlink.AttributeEncoder) error {
		ae.Bytes(unix.NFTA_DATA_VALUE, e.key)
		return nil
	})
	if e.timeout > 0 {
		ae.Uint64(unix.NFTA_SET_ELEM_TIMEOUT, uint64(max(e.timeout, maxKernelTick).Milliseconds()))
	}
	if e.comment != "" {
		ae.Bytes(unix.NFTA_SET_ELEM_USERDATA, userdata.AppendString(nil, userdata.TypeComment, e.comment))
	}
	return nil
}

// flushSet deletes all elements of a set. An empty set is not an error.
func (b *nftBatch) flushSet(setName string) {
	b.addMessage(unix.NFT_MSG_DELSETELEM, 0, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_SET_ELEM_LIST_TABLE, b.table)
		ae.String(unix.NFTA_SET_ELEM_LIST_SET, setName)
	})
}

// flushRules deletes the rules of one chain, or of all chains if chainName is empty.
func (b *nftBatch) flushRules(chainName string) {
	b.addMessage(unix.NFT_MSG_DELRULE, 0, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_RULE_TABLE, b.table)
		if chainName != "" {
			ae.String(unix.NFTA_RULE_CHAIN, chainName)
		}
	})
}

func (b *nftBatch) addRule(r rule) {
	b.addMessage(unix.NFT_MSG_NEWRULE, netlink.Create|netlink.Append, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_RULE_TABLE, b.table)
		ae.String(unix.NFTA_RULE_CHAIN, r.chain)
		ae.Nested(unix.NFTA_RULE_EXPRESSIONS, func(ae *netlink.AttributeEncoder) error {
			for _, e := range r.exprs {
				data, err := expr.Marshal(unix.NFPROTO_INET, e)
				if err != nil {
					return err
				}
				ae.Bytes(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, data)
			}
			return nil
		})
		ae.Bytes(unix.NFTA_RULE_USERDATA, userdata.AppendString(nil, userdata.TypeComment, r.comment))
	})
}
