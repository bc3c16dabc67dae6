package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/convergence"
)

// CountClientsByUserAndHost implements db.Observer.
func (s *Server) CountClientsByUserAndHost(ctx context.Context) ([]convergence.Login, error) {
	var all []processEntry
	err := s.ReadProbeConn.Use(ctx, func(l *Connection) (err error) {
		all, err = s.queryProcessList(ctx, l)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the clients of the server at %s: %w", s.Socket, err)
	}
	return countLoginsByUserAndHost(all), nil
}

// countLoginsByUserAndHost counts the authenticated clients by user and host.
func countLoginsByUserAndHost(all []processEntry) []convergence.Login {
	counts := map[convergence.Login]int{}
	for _, c := range all {
		if c.isClient() {
			counts[convergence.Login{User: c.User, Host: withoutPort(c.Host)}]++
		}
	}

	var logins []convergence.Login
	for l, n := range counts {
		l.Connections = n
		logins = append(logins, l)
	}
	slices.SortFunc(logins, func(a, b convergence.Login) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Host, b.Host))
	})
	return logins
}

// withoutPort removes the port from a host in the process list. The input looks like 10.0.0.1:4711,
// web1:4711 or 2001:db8::1:4711, or is localhost for the Unix socket.
func withoutPort(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 {
		return host[:i]
	}
	return host
}
