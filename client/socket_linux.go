package client

import (
	"errors"
	"math"
	"syscall"

	"golang.org/x/sys/unix"
)

// setSocketOptions sets TCP_USER_TIMEOUT, so that the kernel closes a connection whose data is not
// acknowledged. Without this option, the kernel waits about 15 minutes.
func (ws *socketSet) setSocketOptions(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(min(ws.deadHostTimeout.Milliseconds(), math.MaxInt32)))
	})
	return errors.Join(err, set)
}
