package peer

import "time"

// RedialIntervalAt returns the time between connection attempts if no response arrives until then.
func (l *MessageClient) RedialIntervalAt(then time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.redialIntervalAt(then)
}
