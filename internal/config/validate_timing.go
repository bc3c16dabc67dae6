package config

import (
	"fmt"
	"time"
)

// requireAtLeast reports an error if the duration d is shorter than least.
func (l *loader) requireAtLeast(path string, d, least time.Duration, why string) {
	if d < least {
		l.reportError(path, fmt.Sprintf("%s is %s", FormatDuration(d), why), "use at least "+FormatDuration(least))
	}
}

// requireAtMost reports an error if the duration d is longer than most.
func (l *loader) requireAtMost(path string, d, most time.Duration, why string) {
	if d > most {
		l.reportError(path, fmt.Sprintf("%s is %s", FormatDuration(d), why),
			"use at most "+FormatDuration(most.Truncate(time.Millisecond)))
	}
}

// storeLeaseDuration returns the duration of a lease that is renewed through the store.
func (t Timing) storeLeaseDuration() time.Duration { return max(t.Lease, t.Pace) }

// validateLease verifies that several renewals fit into one lease duration, and that the lease has
// not expired when the next renewal is due.
func (l *loader) validateLease() {
	t := l.cfg.Timing
	lease := FormatDuration(t.Lease)
	before := len(l.findings)
	l.requireAtMost("timing.renew", t.Renew, t.Lease/3,
		fmt.Sprintf("more than a third of the lease of %s, so the lease would expire after one lost renewal", lease))
	l.requireAtMost("timing.call", t.Call, t.storeLeaseDuration()/4, fmt.Sprintf(
		"more than a quarter of the lease of %s, so the lease would expire after one slow call", FormatDuration(t.storeLeaseDuration())))
	if len(l.findings) > before {
		return
	}

	// The firewall gate closes timing.margin before the lease expires, and a renewal may take up to
	// timing.call.
	left := t.Lease - t.Renew - t.Call - t.Margin
	if left <= 0 {
		l.reportError("timing.margin", fmt.Sprintf("%s is too large for the lease of %s: the gate would close between two renewals", FormatDuration(t.Margin), lease),
			"use less than "+FormatDuration((t.Lease-t.Renew-t.Call).Truncate(time.Millisecond)))
	} else if left < t.Lease/8 {
		l.reportWarning("timing.margin", fmt.Sprintf("%s leaves only %s of the lease of %s for a late renewal",
			FormatDuration(t.Margin), FormatDuration(left), lease), "use a smaller margin, or a longer lease")
	}
}

// validateTimeouts checks each timeout that must be shorter or longer than another timing setting.
func (l *loader) validateTimeouts() {
	t := l.cfg.Timing
	if t.Handoff <= t.Drain {
		l.reportError("timing.handoff", fmt.Sprintf("%s is not longer than drain (%s)", FormatDuration(t.Handoff),
			FormatDuration(t.Drain)), "use more than "+FormatDuration(t.Drain)+", such as "+FormatDuration(2*t.Drain+t.Lease))
	}
	if t.MaxBlock >= t.Handoff {
		l.reportWarning("timing.max_block", fmt.Sprintf("%s is not less than timing.handoff, %s, after which a switchover is rolled back",
			FormatDuration(t.MaxBlock), FormatDuration(t.Handoff)), "use a smaller value, or a longer timing.handoff")
	}
	l.requireAtLeast("timing.promote_stall", t.PromoteStall, t.Lease,
		"less than the lease, so a candidate would be abandoned before it could acquire the lease")
	l.requireAtLeast("timing.ack_leave", t.AckLeave, t.Lease,
		"less than the lease, so replicas would leave the ack set after every short interruption")
	l.requireAtMost("timing.obstacle", t.Obstacle, t.PromoteStall,
		"longer than promote_stall, so the candidate would be abandoned before a blocking session is killed")
	l.requireAtMost("timing.promise_wait", t.PromiseWait, max(t.PromoteStall, 2*t.Lease),
		"so long that a failover would spend most of its time waiting for failed nodes")
}

func (l *loader) validateDetection() {
	d, t := l.cfg.Detection, l.cfg.Timing
	l.requireAtMost("detection.suspect", d.Suspect, d.Normal,
		fmt.Sprintf("more than normal (%s), but a suspect server must be probed more often", FormatDuration(d.Normal)))
	l.requireAtMost("detection.critical", d.Critical, d.Suspect, fmt.Sprintf("more than suspect (%s)", FormatDuration(d.Suspect)))
	l.requireAtLeast("timing.hang", t.Hang, 2*d.Suspect,
		fmt.Sprintf("less than two probe intervals of a suspect server (%s each)", FormatDuration(d.Suspect)))
	l.requireAtMost("detection.timeout.server", d.Timeout.Server, t.Hang,
		fmt.Sprintf("more than timing.hang (%s), after which the server is already considered hung", FormatDuration(t.Hang)))
	if d.Normal > t.Hang {
		l.reportWarning("detection.normal", fmt.Sprintf("detecting a frozen server can take up to %s, which is longer than timing.hang (%s)",
			FormatDuration(d.Normal+t.Hang*3/4), FormatDuration(t.Hang)), "use at most "+FormatDuration(t.Hang/4))
	}
}
