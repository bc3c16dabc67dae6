package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

const (
	// minRateInterval is the shortest interval over which an apply rate is measured.
	minRateInterval = 200 * time.Millisecond
	// rateSmoothing is the time over which apply rates are averaged.
	rateSmoothing = 2 * time.Second
	// applierBlockedAfter is how long a replica's applier (SQL thread) may have a backlog and
	// commit nothing before it counts as blocked. It does not count as blocked if the server status
	// shows progress within a transaction.
	applierBlockedAfter = 1500 * time.Millisecond
)

// applyRateMeter measures a replica's apply rates from successive status queries of its server.
type applyRateMeter struct {
	incarnation   string // identifies the server process, and changes when the server restarts
	intervalStart cluster.Instant
	executed      gtid.Set // the executed GTID set at the start of the interval
	appliedTo     cluster.LogPosition
	received      gtid.Set // the received GTID set at the last measurement

	// saturated is true if the applier was busy throughout the last interval. The measured rates
	// are then the applier's maximum throughput. Otherwise they are only the rates at which
	// transactions arrived.
	saturated                 bool
	byteRate, transactionRate float64

	stalledPosition gtid.Set
	stalledSince    cluster.Instant // when the applier stalled at stalledPosition; 0 if it has no backlog
}

// measure computes the replica's apply rates and the state of its applier, and writes them to
// s.Replica.Backlog.
func (m *applyRateMeter) measure(s *cluster.ServerFact, now cluster.Instant) {
	b := &s.Replica.Backlog
	b.RelayPosition = cluster.LogPosition{} // clear the position, so that an idle replica's backlog is the zero value
	if s.Incarnation != m.incarnation || s.Replica.Received.IsZero() {
		*m = applyRateMeter{incarnation: s.Incarnation}
	}
	if s.Replica.Received.IsZero() {
		*b = cluster.Backlog{}
		return
	}

	hadWork, hasWork := m.stalledSince != 0, !s.Executed.Contains(s.Replica.Received)
	switch {
	case !hasWork:
		m.stalledSince, b.Bytes = 0, 0
	case !hadWork || !s.Executed.Equal(m.stalledPosition):
		m.stalledPosition, m.stalledSince = s.Executed, now
	case b.Current.State == "" && now.Sub(m.stalledSince) >= applierBlockedAfter:
		b.Current = cluster.LongTransaction{State: cluster.ApplierBlocked, Seconds: now.Sub(m.stalledSince).Seconds()}
	}

	switch applied := s.Executed.CountMissingFrom(m.executed); {
	case m.intervalStart == 0:
		m.beginInterval(s, now)
	case now.Sub(m.intervalStart) < minRateInterval:
	case applied > 0:
		m.updateRates(s, applied, now.Sub(m.intervalStart))
		m.beginInterval(s, now)
	case !hadWork:
		m.saturated, m.byteRate, m.transactionRate = false, 0, 0
		m.beginInterval(s, now)
	case b.Current.State == cluster.ApplierBlocked: // time that the applier spent waiting says nothing about its apply rate
		m.beginInterval(s, now)
	default:
		m.received = s.Replica.Received
	}
	b.ByteRate, b.TransactionRate = m.byteRate, m.transactionRate
}

func (m *applyRateMeter) beginInterval(s *cluster.ServerFact, now cluster.Instant) {
	m.intervalStart, m.executed, m.appliedTo, m.received = now, s.Executed, s.Replica.AppliedTo, s.Replica.Received
}

// updateRates updates the apply rates after an interval in which the replica applied transactions.
func (m *applyRateMeter) updateRates(s *cluster.ServerFact, applied uint64, interval time.Duration) {
	transactions, bytes := float64(applied)/interval.Seconds(), m.byteRate
	if to := s.Replica.AppliedTo; to.File == m.appliedTo.File && to.Offset >= m.appliedTo.Offset {
		bytes = float64(to.Offset-m.appliedTo.Offset) / interval.Seconds()
	}

	saturated := !s.Executed.Contains(m.received)
	switch {
	case !saturated:
		m.byteRate, m.transactionRate = rateIfAboveAssumed(bytes, cluster.AssumedByteRate), rateIfAboveAssumed(transactions, cluster.AssumedTransactionRate)
	case !m.saturated:
		m.byteRate, m.transactionRate = bytes, transactions
	default:
		weight := min(interval.Seconds()/rateSmoothing.Seconds(), 0.5)
		m.byteRate += weight * (bytes - m.byteRate)
		m.transactionRate += weight * (transactions - m.transactionRate)
	}
	m.saturated = saturated
}

// rateIfAboveAssumed returns rate if it exceeds the assumed apply rate, and otherwise 0. rate is
// the rate at which transactions arrived while the applier kept up. So a higher rate shows that the
// applier is faster than assumed.
func rateIfAboveAssumed(rate, assumed float64) float64 {
	if rate > assumed {
		return rate
	}
	return 0
}
