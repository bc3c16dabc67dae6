package network

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// relayDevice is the TUN device on the site router through which delayed packets pass.
const relayDevice = "delay0"

// relayQueueLength is the number of packets that can be in transit. The kernel queues further
// packets, and then drops them.
const relayQueueLength = 16384

// A Relay delays the packets that a site router forwards. It replaces netem, which not every kernel
// has.
type Relay struct{ tun *os.File }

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
	return &Relay{os.NewFile(uintptr(fd), relayDevice)}, nil
}

type delayedPacket struct {
	data []byte
	due  time.Time
}

// Run returns each packet to the kernel after the delay, in order of arrival, until ctx ends. It
// then closes the relay.
func (r *Relay) Run(ctx context.Context, delay time.Duration) error {
	queue := make(chan delayedPacket, relayQueueLength)
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error {
		<-running.Done()
		return r.tun.Close()
	})
	g.Go(func() error {
		defer close(queue)
		buffer := make([]byte, 1<<16)
		for {
			n, err := r.tun.Read(buffer)
			if err != nil {
				return fmt.Errorf("read a packet: %w", err)
			}
			queue <- delayedPacket{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	})
	g.Go(func() error {
		for p := range queue {
			sleepUntil(p.due)
			r.tun.Write(p.data) //nolint:errcheck // a network may lose a packet
		}
		return nil
	})
	if err := g.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

// sleepUntil sleeps in the kernel, because Go's timers can be a millisecond late.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		span := unix.NsecToTimespec(left.Nanoseconds())
		unix.Nanosleep(&span, nil) //nolint:errcheck // the loop continues after a signal
	}
}
