package vip

import (
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// announcementBurstSchedule returns the announcement times after a VIP is bound. Announcements are repeated
// because a frame may be lost, or a neighbour may just have learned the old owner. After the burst
// they repeat every Config.RefreshInterval.
func announcementBurstSchedule() []time.Duration {
	const ms = time.Millisecond
	return []time.Duration{0, 100 * ms, 500 * ms, 1000 * ms, 2000 * ms, 5000 * ms}
}

// restartAnnouncements restarts the announcement burst for the address.
func (h *boundAddress) restartAnnouncements(now cluster.Instant) {
	h.burstStart, h.announcementsSent, h.nextAnnouncement = now, 0, now
}

// scheduleNextAnnouncement records that an announcement was sent and schedules the next one.
func (h *boundAddress) scheduleNextAnnouncement(now cluster.Instant, refresh time.Duration) {
	h.announcementsSent++
	if plan := announcementBurstSchedule(); h.announcementsSent < len(plan) {
		h.nextAnnouncement = h.burstStart.Add(plan[h.announcementsSent])
		return
	}
	h.nextAnnouncement = now.Add(refresh)
}

// announceLocked announces one VIP to the neighbours, unless it has expired or ARP is silenced on
// this host. The caller holds mu, so nothing is sent after Drop or SuppressARP.
func (s *Set) announceLocked(h *boundAddress) error {
	now := clock.Now()
	if now >= h.expiresAt || s.arpSilenced {
		h.nextAnnouncement = now.Add(s.cfg.RefreshInterval)
		return nil
	}
	if h.link.isLoopback { // a routing daemon announces loopback addresses
		h.announcedOnce, h.nextAnnouncement = true, now.Add(s.cfg.RefreshInterval)
		return nil
	}
	var err error
	if h.announcementsSent >= len(announcementBurstSchedule()) {
		// Send an ARP or NDP query to detect another host with this VIP, because a host where it
		// was added manually may stay silent until queried. Our announcement follows and corrects
		// what neighbours learn from a reply. For IPv6, a query without a source address gets a
		// multicast reply, so use our link-local address as the source. Skip the query if looking
		// up that address fails.
		if frame, queryErr := s.kernel.buildNeighbourQuery(h.parent, h.IP); queryErr == nil {
			err = s.sender.send(h.parent.index, frame)
		}
	}

	err = errors.Join(err, s.sender.send(h.link.index, announcementFrames(h.IP, h.link.mac)...))
	h.scheduleNextAnnouncement(now, s.cfg.RefreshInterval)
	if err != nil {
		return fmt.Errorf("announce VIP %s: %w", h.Address, err)
	}
	h.announcedOnce = true
	return nil
}

// sendDueAnnouncements sends the VIP announcements that are due and returns the time of the next
// one, or 0 if no VIP is bound.
func (s *Set) sendDueAnnouncements() (next cluster.Instant, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, h := range s.boundAddresses {
		if h.announcementsSent < 0 {
			continue // Bind sends the first announcement when the local route exists
		}
		if h.nextAnnouncement <= clock.Now() {
			errs = append(errs, s.announceLocked(h))
		}
		if next == 0 || h.nextAnnouncement < next {
			next = h.nextAnnouncement
		}
	}
	return next, errors.Join(errs...)
}

// Reannounce restarts the announcement burst of all bound VIPs and sends the first announcement
// immediately. Use it when another host wrongly claims one of them.
func (s *Set) Reannounce() error {
	return s.reannounce(func(*boundAddress) bool { return true })
}

func (s *Set) reannounce(wanted func(*boundAddress) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, h := range s.boundAddresses {
		if h.announcementsSent >= 0 && wanted(h) {
			h.restartAnnouncements(clock.Now())
			errs = append(errs, s.announceLocked(h))
		}
	}
	s.wakeRunLoop()
	return errors.Join(errs...)
}

// wakeRunLoop makes Run check the announcement schedule again.
func (s *Set) wakeRunLoop() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
