package vip

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/clock"
)

// kernelEvent is one netlink notification about a link or an address.
type kernelEvent struct {
	link        link       // the changed interface; its name is empty for other events
	removedAddr netip.Addr // an address that was removed
	// overflow is true if notifications were lost, so anything may have changed.
	overflow bool
}

// netlinkSubscription receives the kernel's notifications about links and addresses.
type netlinkSubscription struct{ socket *nl.NetlinkSocket }

func (s *Set) subscribeToKernelEvents() (netlinkSubscription, error) {
	socket, err := nl.SubscribeAt(s.ns, netns.None(), unix.NETLINK_ROUTE,
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	return netlinkSubscription{socket}, err
}

func (w netlinkSubscription) close() { w.socket.Close() }

// read forwards the notifications until ctx ends or the socket is closed.
func (w netlinkSubscription) read(ctx context.Context, to chan<- kernelEvent, log *slog.Logger) {
	forward := func(c kernelEvent) {
		select {
		case to <- c:
		case <-ctx.Done():
		}
	}

	for ctx.Err() == nil {
		msgs, from, err := w.socket.Receive()
		switch {
		case errors.Is(err, os.ErrClosed) || ctx.Err() != nil:
			return
		case errors.Is(err, unix.ENOBUFS):
			forward(kernelEvent{overflow: true})
			continue
		case err != nil:
			log.WarnContext(ctx, "failed to watch the VIP interfaces", "err", err)
			return
		case from.Pid != nl.PidKernel:
			continue // ignore messages from other processes
		}

		for _, m := range msgs {
			switch m.Header.Type {
			case unix.RTM_NEWLINK, unix.RTM_DELLINK:
				head := unix.NlMsghdr(m.Header)
				if l, err := netlink.LinkDeserialize(&head, m.Data); err == nil {
					forward(kernelEvent{link: linkOf(l)})
				}
			case unix.RTM_DELADDR:
				if a, ok := parseAddress(m.Data); ok {
					forward(kernelEvent{removedAddr: a.prefix.Addr()})
				}
			}
		}
	}
}

// handleKernelEvent re-reads the kernel state that the event affects. It does not trust the
// notification itself, which may be outdated.
func (r *runner) handleKernelEvent(ctx context.Context, c kernelEvent) {
	if c.link.name != "" || c.overflow {
		for _, name := range r.cfg.interfaces() {
			if c.overflow || c.link.name == name {
				r.handleLinkChange(ctx, name)
			}
		}
	}
	if c.removedAddr.IsValid() || c.overflow {
		for _, a := range r.cfg.Addresses {
			if c.overflow || c.removedAddr == a.IP {
				r.handleAddressRemoved(ctx, a)
			}
		}
	}
}

func (r *runner) handleLinkChange(ctx context.Context, name string) {
	l, err := r.kernel.linkByName(name)
	works := err == nil && l.up && l.carrier
	worked, seen := r.hasCarrier[name]
	r.hasCarrier[name] = works
	if err == nil {
		r.handleMACChange(l)
	}
	r.ensureListeners(ctx)
	if seen && works == worked {
		return
	}
	e := Event{Kind: CarrierLost, Address: Address{Interface: name}, At: clock.Now()}
	if works {
		e.Kind = CarrierRestored
		if n, err := r.kernel.restoreNeighbours(l.index, r.neighbours[name]); err != nil {
			r.log.WarnContext(ctx, "failed to restore neighbour entries after carrier loss", "interface", name, "err", err)
		} else if n > 0 {
			r.log.InfoContext(ctx, "restored neighbour entries after carrier loss", "interface", name, "known_again", n)
		}
		if err := r.refreshAnnouncements(func(h *boundAddress) bool { return h.Interface == name }); err != nil {
			r.log.WarnContext(ctx, "failed to announce the VIPs", "err", err)
		}
	}

	if seen || !works {
		r.log.InfoContext(ctx, "carrier of a VIP interface changed", "interface", name, "carrier", works)
		r.emitEvent(e)
	}
}

// handleMACChange checks whether the interface's MAC address has changed. If so, it updates the VIPs
// that are bound on the interface and restarts their announcements.
func (r *runner) handleMACChange(l link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.boundAddresses {
		if h.parent.index == l.index && h.parent.mac.String() != l.mac.String() {
			if h.link.index == l.index {
				h.link = l
			}
			h.parent = l
			h.restartAnnouncements(clock.Now())
		}
	}
}

// handleAddressRemoved handles the kernel's notification that a bound VIP was removed. If the VIP
// is still missing, it removes the VIP from boundAddresses. If the VIP is already back, it
// announces the VIP again, because neighbours may have learned another host's MAC address.
func (r *runner) handleAddressRemoved(ctx context.Context, a Address) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.boundAddresses[a.IP]
	if h == nil || h.announcementsSent < 0 {
		return
	}
	p, err := r.kernel.findAddress(a, h.link.index)
	switch {
	case err != nil:
		r.log.WarnContext(ctx, "failed to look up a VIP", "address", a.IP, "err", err)
	case p == nil || !r.kernel.mark.ownsAddress(*p):
		delete(r.boundAddresses, a.IP)
		r.log.WarnContext(ctx, "a VIP disappeared from this host", "address", a.IP)
		if err := r.removeMacvlanLocked(a); err != nil {
			r.log.WarnContext(ctx, "failed to remove the macvlan of a lost VIP", "err", err)
		}
		r.emitEvent(Event{Kind: AddressLost, Address: a, At: clock.Now()})
	default:
		h.restartAnnouncements(clock.Now())
		if err := r.announceLocked(h); err != nil {
			r.log.WarnContext(ctx, "failed to announce the VIPs", "err", err)
		}
	}
}

func isInterfaceDownError(err error) bool {
	return errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.ENODEV)
}
