package vip

import (
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// burstSchedule returns the announcement times after an address is bound. Announcements are
// repeated because a frame may be lost, or a neighbour may just have learned the old owner. After
// the burst they repeat every Config.Refresh.
func burstSchedule() []time.Duration {
	const ms = time.Millisecond
	return []time.Duration{0, 100 * ms, 500 * ms, 1000 * ms, 2000 * ms, 5000 * ms}
}

// restartAnnouncements restarts the announcement burst for the address.
func (h *heldAddress) restartAnnouncements(now cluster.Instant) {
	h.burstStart, h.sent, h.next = now, 0, now
}

// scheduleNextAnnouncement records that an announcement was sent and schedules the next one.
func (h *heldAddress) scheduleNextAnnouncement(now cluster.Instant, refresh time.Duration) {
	h.sent++
	if plan := burstSchedule(); h.sent < len(plan) {
		h.next = h.burstStart.Add(plan[h.sent])
		return
	}
	h.next = now.Add(refresh)
}

// announceLocked announces one address to the neighbours, unless it has expired or the host is
// muted. The caller holds mu, so nothing is sent after Drop or Mute.
func (s *Set) announceLocked(h *heldAddress) error {
	now := clock.Now()
	if now >= h.until || s.muted {
		h.next = now.Add(s.cfg.Refresh)
		return nil
	}
	if h.link.isLoopback { // a routing daemon announces loopback addresses
		h.announcedOnce, h.next = true, now.Add(s.cfg.Refresh)
		return nil
	}
	var err error
	if h.sent >= len(burstSchedule()) {
		// Probe for another owner, because a manually configured one may send nothing until it is
		// queried. Our announcement follows and corrects what neighbours learn from a reply. An
		// IPv6 owner replies to an anonymous probe by multicast, so send the query from our own
		// link-local address, and skip it if that lookup fails.
		if frame, queryErr := s.kernel.buildQuery(h.parent, h.IP); queryErr == nil {
			err = s.sender.send(h.parent.index, frame)
		}
	}

	err = errors.Join(err, s.sender.send(h.link.index, announcementFrames(h.IP, h.link.mac)...))
	h.scheduleNextAnnouncement(now, s.cfg.Refresh)
	if err != nil {
		return fmt.Errorf("announce %s: %w", h.Address, err)
	}
	h.announcedOnce = true
	return nil
}

// announceDue sends the announcements that are due and returns the time of the next one, or 0 if no
// address is held.
func (s *Set) announceDue() (next cluster.Instant, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, h := range s.held {
		if h.sent < 0 {
			continue // Bind sends the first announcement when the local route exists
		}
		if h.next <= clock.Now() {
			errs = append(errs, s.announceLocked(h))
		}
		if next == 0 || h.next < next {
			next = h.next
		}
	}
	return next, errors.Join(errs...)
}

// Reannounce restarts the announcement burst of all held addresses and sends the first announcement
// immediately. Use it when another host wrongly claims one of them.
func (s *Set) Reannounce() error {
	return s.reannounce(func(*heldAddress) bool { return true })
}

func (s *Set) reannounce(wanted func(*heldAddress) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, h := range s.held {
		if h.sent >= 0 && wanted(h) {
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
