package fence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// tableInfo is the kernel's description of one table of the inet family.
type tableInfo struct {
	present bool
	flags   uint32
	owner   uint32 // netlink port of the owning socket; 0 if there is no owner
}

// dumpNftablesObjects runs an nftables dump and calls f with the attributes of each response. It
// reads only the inet family.
func dumpNftablesObjects(ctx context.Context, c *nlconn.Conn, kind int, encodeRequest func(*netlink.AttributeEncoder),
	f func(*netlink.AttributeDecoder) error) error {
	req, err := nftMessage(kind, netlink.Dump, encodeRequest)
	if err != nil {
		return err
	}
	return c.Query(ctx, req, inetAttributeHandler(f))
}

// inetAttributeHandler returns a response handler that calls f with the attributes of each message
// of the inet family.
func inetAttributeHandler(f func(*netlink.AttributeDecoder) error) func(body []byte) error {
	const genmsg = 4 // size of struct nfgenmsg
	return func(body []byte) error {
		if len(body) < genmsg || body[0] != unix.NFPROTO_INET {
			return nil
		}
		ad, err := netlink.NewAttributeDecoder(body[genmsg:])
		if err != nil {
			return fmt.Errorf("decode netlink response: %w", err)
		}
		ad.ByteOrder = binary.BigEndian
		if err := f(ad); err != nil {
			return err
		}
		return ad.Err()
	}
}

// findTable looks up a table by name. It does not list all tables, because such a list can be
// incomplete while other processes change their tables.
func findTable(ctx context.Context, c *nlconn.Conn, name string) (tableInfo, error) {
	req, err := nftMessage(unix.NFT_MSG_GETTABLE, netlink.Acknowledge, func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_TABLE_NAME, name)
	})
	if err != nil {
		return tableInfo{}, err
	}

	var found tableInfo
	err = c.Query(ctx, req, inetAttributeHandler(func(ad *netlink.AttributeDecoder) error {
		found.present = true
		for ad.Next() {
			switch ad.Type() {
			case unix.NFTA_TABLE_FLAGS:
				found.flags = ad.Uint32()
			case nftaTableOwner:
				found.owner = ad.Uint32()
			}
		}
		return nil
	}))
	if errors.Is(err, unix.ENOENT) {
		return tableInfo{}, nil
	}
	return found, err
}

func dumpChains(ctx context.Context, c *nlconn.Conn, table string) ([]chain, error) {
	var chains []chain
	encodeRequest := func(ae *netlink.AttributeEncoder) { ae.String(unix.NFTA_CHAIN_TABLE, table) }
	err := dumpNftablesObjects(ctx, c, unix.NFT_MSG_GETCHAIN, encodeRequest, func(ad *netlink.AttributeDecoder) error {
		var got chain
		var tableName string
		for ad.Next() {
			switch ad.Type() {
			case unix.NFTA_CHAIN_TABLE:
				tableName = ad.String()
			case unix.NFTA_CHAIN_NAME:
				got.name = ad.String()
			case unix.NFTA_CHAIN_HOOK:
				got.isBaseChain = true
				ad.Nested(func(ad *netlink.AttributeDecoder) error {
					for ad.Next() {
						switch ad.Type() {
						case unix.NFTA_HOOK_HOOKNUM:
							got.hook = ad.Uint32()
						case unix.NFTA_HOOK_PRIORITY:
							got.priority = int32(ad.Uint32())
						}
					}
					return nil
				})
			}
		}

		if tableName == table { // the kernel does not filter chains by table
			chains = append(chains, got)
		}
		return nil
	})

	return chains, err
}

// kernelRule is an nftables rule as read from the kernel.
type kernelRule struct {
	chain, comment string
	exprNameList   string // the names of the rule's expressions, in order
	lastCmpData    []byte // the operand of the rule's last comparison
}

func dumpRules(ctx context.Context, c *nlconn.Conn, table string) ([]kernelRule, error) {
	var rules []kernelRule
	encodeRequest := func(ae *netlink.AttributeEncoder) { ae.String(unix.NFTA_RULE_TABLE, table) }
	err := dumpNftablesObjects(ctx, c, unix.NFT_MSG_GETRULE, encodeRequest, func(ad *netlink.AttributeDecoder) error {
		var got kernelRule
		var tableName string
		for ad.Next() {
			switch ad.Type() {
			case unix.NFTA_RULE_TABLE:
				tableName = ad.String()
			case unix.NFTA_RULE_CHAIN:
				got.chain = ad.String()
			case unix.NFTA_RULE_USERDATA:
				got.comment, _ = userdata.GetString(ad.Bytes(), userdata.TypeComment)
			case unix.NFTA_RULE_EXPRESSIONS:
				ad.Nested(got.decodeExprs)
			}
		}

		if tableName == table {
			rules = append(rules, got)
		}
		return nil
	})
	return rules, err
}

func (r *kernelRule) decodeExprs(list *netlink.AttributeDecoder) error {
	var names []string
	for list.Next() {
		list.Nested(func(ad *netlink.AttributeDecoder) error {
			for ad.Next() {
				switch ad.Type() {
				case unix.NFTA_EXPR_NAME:
					names = append(names, ad.String())
				case unix.NFTA_EXPR_DATA:
					if names[len(names)-1] != "cmp" {
						continue
					}
					var cmp expr.Cmp
					if err := expr.Unmarshal(unix.NFPROTO_INET, ad.Bytes(), &cmp); err != nil {
						return err
					}
					r.lastCmpData = cmp.Data
				}
			}
			return nil
		})
	}

	r.exprNameList = strings.Join(names, " ")
	return nil
}

// exprNames returns the kernel's names for the expressions of a rule, separated by spaces.
func exprNames(exprs []expr.Any) string {
	names := make([]string, len(exprs))
	for i, e := range exprs {
		switch e.(type) {
		case *expr.Verdict:
			names[i] = "immediate"
		default:
			names[i] = strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", e), "*expr."))
		}
	}
	return strings.Join(names, " ")
}

// kernelElement is an nftables set element as read from the kernel. timeoutLeft is the remaining
// part of its timeout.
type kernelElement struct {
	key         []byte
	timeout     time.Duration
	timeoutLeft time.Duration
	comment     string
}

func dumpElements(ctx context.Context, c *nlconn.Conn, table, setName string) ([]kernelElement, error) {
	var elems []kernelElement
	encodeRequest := func(ae *netlink.AttributeEncoder) {
		ae.String(unix.NFTA_SET_ELEM_LIST_TABLE, table)
		ae.String(unix.NFTA_SET_ELEM_LIST_SET, setName)
	}
	err := dumpNftablesObjects(ctx, c, unix.NFT_MSG_GETSETELEM, encodeRequest, func(ad *netlink.AttributeDecoder) error {
		for ad.Next() {
			if ad.Type() != unix.NFTA_SET_ELEM_LIST_ELEMENTS {
				continue
			}
			ad.Nested(func(list *netlink.AttributeDecoder) error {
				for list.Next() {
					var e kernelElement
					list.Nested(e.decode)
					elems = append(elems, e)
				}
				return nil
			})
		}
		return nil
	})
	return elems, err
}

func (e *kernelElement) decode(ad *netlink.AttributeDecoder) error {
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_SET_ELEM_KEY:
			ad.Nested(func(ad *netlink.AttributeDecoder) error {
				for ad.Next() {
					if ad.Type() == unix.NFTA_DATA_VALUE {
						e.key = ad.Bytes()
					}
				}
				return nil
			})
		case unix.NFTA_SET_ELEM_USERDATA:
			e.comment, _ = userdata.GetString(ad.Bytes(), userdata.TypeComment)
		case unix.NFTA_SET_ELEM_TIMEOUT:
			e.timeout = time.Duration(ad.Uint64()) * time.Millisecond
		case unix.NFTA_SET_ELEM_EXPIRATION:
			e.timeoutLeft = time.Duration(ad.Uint64()) * time.Millisecond
		}
	}
	return nil
}
