package network

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// relayDevice is the TUN device on the site router through which delayed packets pass.
const relayDevice = "delay0"

const (
	// relayQueueLength is the number of packets that can be in transit. The kernel queues further
	// packets, and then drops them.
	relayQueueLength = 8192
	relayMTU         = 1500
	// relayIdleWait is how often an idle relay checks whether it must stop.
	relayIdleWait = 100 * time.Millisecond
)

// A Relay delays the packets that a site router forwards. It replaces netem, which not every kernel
// has.
//
// A pause of the relay is an outage of all links between the sites. It therefore uses one goroutine,
// and reuses its buffers so that it does not wait for the garbage collector.
type Relay struct {
	tun          int
	queue        []delayedPacket // a ring buffer
	first, count int
}

type delayedPacket struct {
	data [relayMTU]byte
	size int
	due  time.Time
}

// OpenRelay attaches to the TUN device that RouteThroughRelay has created. The calling thread must
// be in the router's namespace.
func OpenRelay() (*Relay, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(relayDevice)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("attach to the TUN device %s: %w", relayDevice, err)
	}
	return &Relay{tun: fd, queue: make([]delayedPacket, relayQueueLength)}, nil
}

// Run returns each packet to the kernel after the delay, in order of arrival, until ctx ends. It
// then closes the relay.
func (r *Relay) Run(ctx context.Context, delay time.Duration) error {
	defer unix.Close(r.tun)
	poll := []unix.PollFd{{Fd: int32(r.tun)}}
	var timeout unix.Timespec
	for ctx.Err() == nil {
		if err := r.receiveAll(delay); err != nil {
			return err
		}
		timeout = unix.NsecToTimespec(r.sendDue().Nanoseconds())
		poll[0].Events = 0
		if r.count < len(r.queue) {
			poll[0].Events = unix.POLLIN
		}
		if _, err := unix.Ppoll(poll, &timeout, nil); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for a packet: %w", err)
		}
	}
	return nil
}

// receiveAll queues the packets that have arrived.
func (r *Relay) receiveAll(delay time.Duration) error {
	for ; r.count < len(r.queue); r.count++ {
		p := &r.queue[(r.first+r.count)%len(r.queue)]
		size, err := unix.Read(r.tun, p.data[:])
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			return fmt.Errorf("read a packet: %w", err)
		}
		p.size, p.due = size, time.Now().Add(delay)
	}
	return nil
}

// sendDue sends the packets whose delay has passed, and returns how long the relay may sleep.
func (r *Relay) sendDue() time.Duration {
	for ; r.count > 0; r.first, r.count = (r.first+1)%len(r.queue), r.count-1 {
		p := &r.queue[r.first]
		if left := time.Until(p.due); left > 0 {
			return left
		}
		unix.Write(r.tun, p.data[:p.size]) //nolint:errcheck // a network may lose a packet
	}
	return relayIdleWait
}
