package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/convergence"
)

// Logins implements db.Looker.
func (s *Server) CountLogins(ctx context.Context) ([]convergence.Login, error) {
	var all []listed
	err := s.Read.Use(ctx, func(l *Link) (err error) {
		all, err = s.sessions(ctx, l)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list who is connected to the server at %s: %w", s.Socket, err)
	}
	return loginsOf(all), nil
}

// loginsOf counts the clients that have logged in, by user and host.
func loginsOf(all []listed) []convergence.Login {
	counts := map[convergence.Login]int{}
	for _, c := range all {
		if !c.system && c.command != "Connect" {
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

// withoutPort takes the port from a host as servers list it: 10.0.0.1:4711, web1:4711,
// 2001:db8::1:4711, or localhost over the unix socket.
func withoutPort(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 {
		return host[:i]
	}
	return host
}
