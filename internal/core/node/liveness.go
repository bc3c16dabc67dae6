package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// StoreLiveness tracks whether the store responds to this node. When the store has no leader, lease
// renewals stop arriving, just as when the primary has failed. So a node that cannot reach the
// store draws no conclusions from missing updates.
type StoreLiveness struct {
	// PollInterval is how often the store is polled while it sends no updates. CallTimeout is the
	// timeout of each poll.
	PollInterval, CallTimeout time.Duration

	lastResponse cluster.Instant // when the store last responded
	recoveredAt  cluster.Instant // when the store last recovered from an outage
	readFailed   bool            // a read has failed since the last response
}

// StorePollInterval returns how often to poll the store while the store sends no updates. If the
// lease is renewed in the store, the result is the interval at which a live primary renews it.
// Otherwise the result is the heartbeat interval.
func StorePollInterval(r cluster.Record, s cluster.Settings) time.Duration {
	if len(r.Voters) > 0 {
		return s.HeartbeatInterval
	}
	return s.PollInterval()
}

// outageThreshold returns how long the store may send nothing before it counts as unavailable.
func (h *StoreLiveness) outageThreshold() time.Duration { return 2*h.PollInterval + 2*h.CallTimeout }

// RecordResponse records that the store responded or sent an update at now. If the time since the
// previous response exceeds outageThreshold, it counts as an outage even if no read failed, because
// this process may have been frozen.
func (h *StoreLiveness) RecordResponse(now cluster.Instant) {
	if now < h.lastResponse {
		return
	}
	if h.readFailed || h.lastResponse != 0 && now.Sub(h.lastResponse) > h.outageThreshold() {
		h.recoveredAt = now
	}
	h.lastResponse, h.readFailed = now, false
}

// RecordFailure records that a read of the store failed.
func (h *StoreLiveness) RecordFailure() { h.readFailed = true }

// State reports whether the store is unavailable at now, and when it last recovered.
func (h *StoreLiveness) State(now cluster.Instant) (unavailable bool, recoveredAt cluster.Instant) {
	return h.readFailed || h.lastResponse == 0 || now.Sub(h.lastResponse) > h.outageThreshold(), h.recoveredAt
}

// LastResponseAt returns the time of the store's last response, or 0 if it has never responded.
func (h *StoreLiveness) LastResponseAt() cluster.Instant { return h.lastResponse }

// SinceLastResponse returns the time since the store's last response.
func (h *StoreLiveness) SinceLastResponse(now cluster.Instant) time.Duration {
	return now.Sub(h.lastResponse)
}

// ResponseOverdueBy returns how late the expected response from the store is. If the response is
// not due yet, the result is negative and gives the time that is left.
func (h *StoreLiveness) ResponseOverdueBy(now cluster.Instant) time.Duration {
	if h.readFailed {
		return h.SinceLastResponse(now)
	}
	return h.SinceLastResponse(now) - 3*h.PollInterval/2 // allow 1.5 intervals, because the poll timer is checked only twice per interval
}
