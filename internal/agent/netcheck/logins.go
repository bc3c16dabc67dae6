package netcheck

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Login is whom a node found that logged in over a virtual address, as clients do.
type Login struct {
	IP     netip.Addr    `json:"ip"`
	Server uint32        `json:"server_id,omitempty"` // 0: it does not say
	After  time.Duration `json:"after_ns,omitempty"`
	Wrong  string        `json:"wrong,omitempty"` // why it is not known
	// Refuses says that a server answered, and did not let the account in.
	Refuses bool `json:"refuses,omitempty"`
}

// loginWait is less than what the primary waits for all that it asked.
const loginWait = time.Second

// logIn logs in over addresses that lead to a server.
func logIn(ctx context.Context, ips []netip.Addr, server probe.Target) []Login {
	server.ServerTimeout = min(server.ServerTimeout, loginWait)
	all := make([]Login, len(ips))
	var each sync.WaitGroup
	for i, ip := range ips {
		each.Go(func() {
			t := server
			t.Address = ip
			began := clock.Now()
			id, r := probe.Who(ctx, t)
			all[i] = Login{IP: ip, Server: id, After: clock.Now().Sub(began),
				Wrong: r.Detail, Refuses: r.Class == probe.Denied || r.Class == probe.Blocked}
		})
	}
	each.Wait()
	return all
}

// found is a login in words, and whether it came to the primary as far as is known.
func (m mine) found(l Login) (text string, right bool) {
	switch n := m.servers[l.Server]; {
	case l.Refuses:
		return fmt.Sprintf("a server answers a login over %s, and refuses it: %s", l.IP, l.Wrong), true
	case l.Wrong != "":
		return fmt.Sprintf("a login over %s fails: %s", l.IP, l.Wrong), false
	case n == "":
		return fmt.Sprintf("a login over %s finds a server with the id %d, which none of ours has",
			l.IP, l.Server), false
	default:
		return fmt.Sprintf("a login over %s finds %s, %s", l.IP, n, inMillis(l.After)), n == m.self
	}
}
