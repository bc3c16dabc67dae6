package vip

// Cleanup removes what Drop removes and returns the removed items.
func (s *Set) Cleanup() ([]HostResource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cleanupLocked()
}
