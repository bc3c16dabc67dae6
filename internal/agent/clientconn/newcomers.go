package clientconn

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/fence/tickle"
)

// newcomersWait is for how long nobody who connects is answered, at most: if this agent
// dies the kernel ends it.
const newcomersWait = 5 * time.Second

// triesAgain is after what time the kernel of a client that gets no answer tries again.
const triesAgain = time.Second

// Newcomers has the clients wait that connect to the virtual addresses during a planned
// switch. They get no answer here, which the old primary would have to take back; what they
// have sent goes to the new one, who answers it.
type Newcomers struct {
	Scope fence.Scope
	At    []netip.AddrPort
	Gate  func() *fence.Gate // nil without nftables: then nobody waits

	mu    sync.Mutex
	calls *tickle.Callers // nil while nobody waits
	end   *time.Timer
}

// Wait has everybody wait who connects from now on.
func (n *Newcomers) Pause(ctx context.Context) error {
	gate := n.Gate()
	if gate == nil || len(n.At) == 0 {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.calls == nil {
		calls, err := tickle.Hear(n.At)
		if err != nil {
			return err
		}
		n.calls, n.end = calls, time.AfterFunc(newcomersWait, func() { n.take().Close() })
	}

	var addresses []netip.Addr
	for _, a := range n.At {
		addresses = append(addresses, a.Addr())
	}
	n.end.Reset(newcomersWait)
	return gate.Delay(ctx, addresses, newcomersWait)
}

// Speechless counts who has just connected and not said anything yet.
func (n *Newcomers) CountAwaitingLogin(ctx context.Context, younger time.Duration) (int, error) {
	return fence.Speechless(ctx, n.Scope, younger)
}

// GoOn sends those who wait to whoever has the addresses now, this host or another one, and
// returns how many they were.
func (n *Newcomers) Resume(ctx context.Context) (int, error) {
	calls := n.take()
	if calls == nil {
		return 0, nil
	}
	defer func() { go calls.Close() }()
	opening := n.Gate().Delay(ctx, nil, 0)
	ctx, cancel := context.WithTimeout(ctx, triesAgain)
	defer cancel()
	sent, err := calls.Forward(ctx)
	if err = errors.Join(opening, err); err != nil {
		return sent, fmt.Errorf("send on who has connected meanwhile: %w", err)
	}
	return sent, nil
}

// take returns what those have sent who wait, and hears no more of them.
func (n *Newcomers) take() *tickle.Callers {
	n.mu.Lock()
	defer n.mu.Unlock()
	calls := n.calls
	if n.calls = nil; calls != nil {
		n.end.Stop()
	}
	return calls
}
