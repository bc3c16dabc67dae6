package server

import "context"

// SubmitDueRequests submits all scheduled requests that are due.
func (s *Server) SubmitDueRequests(ctx context.Context) {
	snap, _ := s.Live.Snapshot()
	s.submitDueRequests(ctx, snap)
}
