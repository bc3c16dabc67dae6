package haproxy

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// settles is for how long sessions are waited for that are only being connected.
const settles = 8 * time.Millisecond

// end ends the sessions of a server that is in maintenance, so that no new ones begin. Those
// that are still being connected it leaves alone: some versions, such as 3.0.11, never tell
// the client of their end, which then waits for ever. To a dead host they end with HAProxy's
// `timeout connect`.
func (e *Endpoint) end(ctx context.Context, socket, server string) error {
	if !e.o.Shutdown {
		return nil
	}
	whole := []string{fmt.Sprintf("shutdown sessions server %s/%s", e.o.Backend, server)}
	if version, err := ask(ctx, socket, "show version"); err == nil && tellsAll(version) {
		return perform(ctx, socket, whole)
	}
	for pause := time.Millisecond; ; pause *= 2 {
		all, err := e.sessions(ctx, socket, server)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil: // there are too many to be listed: clients must not be kept out for it
			return perform(ctx, socket, whole)
		case len(all) == 0:
			return nil
		}

		var connected []string
		for _, s := range all {
			if s.state >= established {
				connected = append(connected, "shutdown session "+s.id)
			}
		}

		if len(connected) == len(all) {
			return perform(ctx, socket, whole)
		}
		if pause >= settles {
			return inLines(ctx, socket, connected)
		}
		if !clock.Waited(ctx, pause) {
			return ctx.Err()
		}
	}
}

// tellsAll reports whether a version tells every client of the end of its session: those up to
// 2.6 do. Later ones are asked for the list, which takes some 40 ms for each thousand sessions.
func tellsAll(version string) bool {
	var major, minor int
	n, _ := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return n < 2 || major < 2 || major == 2 && minor <= 6 // the oldest do not know the question
}

// session is one that HAProxy has.
type session struct {
	id    string
	state int // of the server's side
}

// established is the state from which on a server has answered.
const established = 8

// The states of both sides of a session in "show sess": the server's is called s1 up to 2.6.
var serverSide = regexp.MustCompile(` (?:s1|scb)=\[(\d+),`)

// sessions are those of a server. It takes no more than a quarter of the time that is left.
func (e *Endpoint) sessions(ctx context.Context, socket, server string) ([]session, error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/4)
		defer cancel()
	}

	answer, err := ask(ctx, socket, "show sess")
	if err != nil {
		return nil, err
	}
	var all []session
	its := fmt.Sprintf(" be=%s srv=%s ", e.o.Backend, server)
	for line := range strings.Lines(answer) {
		id, _, ok := strings.Cut(line, ":")
		if !ok || !strings.Contains(line, its) {
			continue
		}
		s := session{id: id, state: established}
		if side := serverSide.FindStringSubmatch(line); side != nil {
			s.state, _ = strconv.Atoi(side[1])
		}
		all = append(all, s)
	}
	return all, nil
}

// inLines performs many commands, of which HAProxy takes no more than 16 KiB in a line.
func inLines(ctx context.Context, socket string, commands []string) error {
	const most = 300
	for len(commands) > 0 {
		n := min(len(commands), most)
		if err := perform(ctx, socket, commands[:n]); err != nil {
			return err
		}
		commands = commands[n:]
	}
	return nil
}
