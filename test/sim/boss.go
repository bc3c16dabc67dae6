package sim

import (
	"math/rand/v2"
	"time"

	"github.com/baton-db/baton/internal/core/reconcile"
)

// boss is a client whose account read_only does not bind, as one with ALL PRIVILEGES on
// MariaDB. It keeps its connection, which it opens over the cluster's address, for as long
// as that lasts. What keeps it from writing on a server that is not primary is the gate.
type boss struct {
	w   *world
	own *rand.Rand // so that runs without one are what they were before there was such a thing
	on  *session
	// neighbour is who announced the address last. Clients go on sending there until
	// somebody else does.
	neighbour *host

	turn int // counts its writes
}

// session is a connection of a client to a server.
type session struct {
	h            *host
	resets, life int
}

// lives reports whether the connection is still there.
func (s *session) lives() bool {
	return s.h.up && s.h.resets == s.resets && s.h.srv.up && s.h.srv.life == s.life
}

// bosses draws whether there is such a client in a run.
func (w *world) bosses(seed uint64) {
	if own := rand.New(rand.NewPCG(seed, 0xb055)); own.IntN(3) == 0 {
		w.boss(own)
	}
}

// boss has such a client write from now on.
func (w *world) boss(own *rand.Rand) {
	b := &boss{w: w, own: own}
	b.writeNext()
}

// tcpRepeats is how long a kernel waits before it sends a packet again.
const tcpRepeats = 200 * time.Millisecond

func (b *boss) writeNext() {
	w := b.w
	b.turn++
	w.after(time.Duration(b.own.Int64N(int64(100*time.Millisecond))), func() {
		if b.on != nil && !b.on.lives() {
			b.on = nil
		}
		if b.on == nil {
			b.connect()
		}
		if b.on == nil || w.stage.quiet {
			b.writeNext()
			return
		}
		on, turn := b.on, b.turn
		b.request(on) // which may end at once, and begin the next
		b.watch(on, turn)
	})
}

// watch has the client go on when its server has died over a write.
func (b *boss) watch(s *session, turn int) {
	b.w.after(time.Second, func() {
		switch {
		case b.turn != turn:
		case s.lives():
			b.watch(s, turn)
		default:
			b.writeNext()
		}
	})
}

// connect opens a connection to who has the address. Where clients are held it is opened,
// too.
func (b *boss) connect() {
	w := b.w
	for _, h := range w.nodes {
		if _, announced := h.has(); announced && w.net.both(w.net.clientsAt(), h.i) {
			b.neighbour = h
		}
	}
	h := b.neighbour
	if h == nil || h.mode() == reconcile.GateClosed || !h.srv.answers() || !w.net.both(w.net.clientsAt(), h.i) {
		return
	}
	if bound, _ := h.has(); bound {
		b.on = &session{h: h, resets: h.resets, life: h.srv.life}
	}
}

// request has one write carried out, however often it has to be sent.
func (b *boss) request(s *session) {
	w, h := b.w, s.h
	again := func() { w.after(tcpRepeats, func() { b.request(s) }) }
	switch {
	case !s.lives() || h.mode() == reconcile.GateClosed:
		b.on = nil // it is reset
		b.writeNext()
	case !h.passes() || !w.net.open(w.net.clientsAt(), h.i) || !h.srv.answers() || h.srv.full ||
		h.srv.locking || h.srv.backup:
		again()
	default:
		v := &write{n: len(w.writes)}
		w.writes = append(w.writes, v)
		h.srv.commit(v, 0, func(ok bool) {
			if !ok {
				b.on = nil
				b.writeNext()
				return
			}
			b.answer(s, v)
		})
	}
}

// answer is what becomes of the server's answer.
func (b *boss) answer(s *session, v *write) {
	switch {
	case !s.lives() || s.h.mode() == reconcile.GateClosed:
		b.on = nil
		b.writeNext()
	case !s.h.answers() || !b.w.net.open(b.w.net.clientsAt(), s.h.i):
		b.w.after(tcpRepeats, func() { b.answer(s, v) })
	default:
		b.w.acknowledge(v, s.h)
		b.writeNext()
	}
}
