package nlconn

import (
	"errors"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// question is for all of a kind, with an empty header of that length.
func question(kind netlink.HeaderType, header int) netlink.Message {
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | netlink.Dump}, Data: make([]byte, header)}
}

func TestAnAnswerThatCameTooLateIsNotTakenForTheNext(t *testing.T) {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	late, err := c.number([]netlink.Message{question(unix.RTM_GETLINK, unix.SizeofIfInfomsg)})
	if err == nil {
		err = c.send(late)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := 0
	err = c.Ask(t.Context(), question(unix.RTM_GETADDR, unix.SizeofIfAddrmsg), func(body []byte) error {
		got++
		if body[0] != unix.AF_INET && body[0] != unix.AF_INET6 { // an interface has no family
			t.Errorf("this is no address: %v", body)
		}
		return nil
	})
	if err != nil || got == 0 {
		t.Errorf("%d addresses, %v", got, err)
	}
}

func TestARefusalIsTheKernelsOwn(t *testing.T) {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 { // the second time after an error
		err = c.Ask(t.Context(), question(1<<10, 4), func([]byte) error { return nil })
		if !errors.Is(err, unix.EOPNOTSUPP) {
			t.Errorf("the kernel says %v of an unknown message", err)
		}
	}
}
