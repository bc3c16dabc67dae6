package route

import (
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// errGatewayUnresponsive means that the kernel has marked the gateway's neighbour entry as failed.
var errGatewayUnresponsive = errors.New("the gateway does not respond to ARP or neighbour discovery")

// checkGatewayResponds returns an error if the kernel has marked the gateway's ARP or NDP entry as
// failed. The kernel skips such a gateway in a nexthop group, regardless of its weight, and never
// probes it again. This function therefore triggers a new probe. No traffic goes to the gateway
// until it responds.
func (t *routingTables) checkGatewayResponds(h hop) error {
	found, err := t.request(unix.RTM_GETNEIGH, 0, neighbourHeader(h, 0),
		netlink.Attribute{Type: unix.NDA_DST, Data: h.gateway.AsSlice()})
	switch {
	case errors.Is(err, syscall.ENOENT):
		return nil // the gateway has not been probed yet
	case err != nil:
		return fmt.Errorf("read the gateway's neighbour entry: %w", err)
	case len(found) != 1 || len(found[0]) < unix.SizeofNdMsg:
		return errors.New("read the gateway's neighbour entry: unexpected response from the kernel")
	}

	if binary.NativeEndian.Uint16(found[0][8:])&unix.NUD_FAILED == 0 {
		return nil
	}
	if _, err := t.request(unix.RTM_NEWNEIGH, 0, neighbourHeader(h, unix.NTF_USE),
		netlink.Attribute{Type: unix.NDA_DST, Data: h.gateway.AsSlice()}); err != nil && !errors.Is(err, syscall.ENOENT) {
		return fmt.Errorf("probe the gateway again: %w", err)
	}
	return errGatewayUnresponsive
}

// neighbourHeader encodes a struct ndmsg.
func neighbourHeader(h hop, flags uint8) []byte {
	b := []byte{familyOf(h.gateway), 0, 0, 0}
	b = binary.NativeEndian.AppendUint32(b, uint32(h.ifIndex))
	return append(b, 0, 0, flags, 0)
}
