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

// connectingSessionWait limits the wait for sessions that are still connecting to the server.
const connectingSessionWait = 8 * time.Millisecond

// shutdownSessions closes the sessions of a server. The server must be in maintenance, so that no
// new sessions start.
//
// It skips sessions that are still connecting to the server. If such a session is shut down, some
// HAProxy versions, such as 3.0.11, never close its client side, and the client waits forever. If
// the server's host is down, HAProxy's `timeout connect` ends these sessions.
func (e *Endpoint) shutdownSessions(ctx context.Context, socket, server string) error {
	if !e.o.ShutdownSessions {
		return nil
	}
	shutdownAll := []string{fmt.Sprintf("shutdown sessions server %s/%s", e.o.Backend, server)}
	if version, err := sendCommand(ctx, socket, "show version"); err == nil && canShutdownConnectingSessions(version) {
		return runCommands(ctx, socket, shutdownAll)
	}
	for pause := time.Millisecond; ; pause *= 2 {
		all, err := e.listSessions(ctx, socket, server)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil: // the sessions cannot be listed in time; close them all, so that clients do not wait
			return runCommands(ctx, socket, shutdownAll)
		case len(all) == 0:
			return nil
		}

		var connected []string
		for _, s := range all {
			if s.state >= stateEstablished {
				connected = append(connected, "shutdown session "+s.id)
			}
		}

		if len(connected) == len(all) {
			return runCommands(ctx, socket, shutdownAll)
		}
		if pause >= connectingSessionWait {
			return runInBatches(ctx, socket, connected)
		}
		if !clock.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// canShutdownConnectingSessions reports whether this HAProxy version closes the client side of every
// session that is shut down, even of one that is still connecting. Versions up to 2.6 do so. For
// later versions, the sessions must be listed first, which takes about 40 ms per thousand sessions.
func canShutdownConnectingSessions(version string) bool {
	var major, minor int
	n, _ := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return n < 2 || major < 2 || major == 2 && minor <= 6 // the oldest versions do not support "show version"
}

// session is one entry of HAProxy's "show sess".
type session struct {
	id    string
	state int // state of the server-side connection
}

// stateEstablished is the first session state in which the server has accepted the connection.
const stateEstablished = 8

// serverStatePattern matches the server-side state of a session in "show sess". The field is named
// s1 up to version 2.6, and scb later.
var serverStatePattern = regexp.MustCompile(` (?:s1|scb)=\[(\d+),`)

// listSessions returns the sessions of a server. It uses at most a quarter of the time that remains
// in ctx.
func (e *Endpoint) listSessions(ctx context.Context, socket, server string) ([]session, error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/4)
		defer cancel()
	}

	answer, err := sendCommand(ctx, socket, "show sess")
	if err != nil {
		return nil, err
	}
	var all []session
	serverTag := fmt.Sprintf(" be=%s srv=%s ", e.o.Backend, server)
	for line := range strings.Lines(answer) {
		id, _, ok := strings.Cut(line, ":")
		if !ok || !strings.Contains(line, serverTag) {
			continue
		}
		s := session{id: id, state: stateEstablished}
		if side := serverStatePattern.FindStringSubmatch(line); side != nil {
			s.state, _ = strconv.Atoi(side[1])
		}
		all = append(all, s)
	}
	return all, nil
}

// runInBatches runs many commands in several lines, because HAProxy accepts at most 16 KiB per
// line.
func runInBatches(ctx context.Context, socket string, commands []string) error {
	const batchSize = 300
	for len(commands) > 0 {
		n := min(len(commands), batchSize)
		if err := runCommands(ctx, socket, commands[:n]); err != nil {
			return err
		}
		commands = commands[n:]
	}
	return nil
}
