package nlconn

import (
	"errors"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// dumpRequest returns a request for all objects of a kind, with a zeroed header of the given
// length.
func dumpRequest(kind netlink.HeaderType, header int) netlink.Message {
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: make([]byte, header)}
}

func TestQuery_IgnoresStaleResponse(t *testing.T) {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	late, err := c.encodeBatch([]netlink.Message{dumpRequest(unix.RTM_GETLINK, unix.SizeofIfInfomsg)})
	if err == nil {
		err = c.send(late)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := 0
	err = c.Query(t.Context(), dumpRequest(unix.RTM_GETADDR, unix.SizeofIfAddrmsg), func(body []byte) error {
		got++
		if body[0] != unix.AF_INET && body[0] != unix.AF_INET6 { // a link message has no address family
			t.Errorf("the message is not an address: %v", body)
		}
		return nil
	})
	if err != nil || got == 0 {
		t.Errorf("%d addresses, %v", got, err)
	}
}

func TestQuery_ReturnsKernelError(t *testing.T) {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 { // the socket must still work after an error
		err = c.Query(t.Context(), dumpRequest(1<<10, 4), func([]byte) error { return nil })
		if !errors.Is(err, unix.EOPNOTSUPP) {
			t.Errorf("unknown message type: got %v, want EOPNOTSUPP", err)
		}
	}
}
