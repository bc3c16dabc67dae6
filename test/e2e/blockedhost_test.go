package e2e_test

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// unblocksHost has the primary's server block a replica's host, in a lab with host names.
// The cluster is paused at first, so that the block lasts until the status shows it.
func unblocksHost(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	node := replicas(l, primary)[0]
	baton(t, l, primary, "pause")
	noError(t, letAgentsLook(inTime(t), l, 2))
	execOn(t, l, primary, "SET GLOBAL max_connect_errors = 3")
	noError(t, lab.Until(withinMinute(t), "the server blocks "+node, func(ctx context.Context) error {
		conn, err := l.Network.DialContext(ctx, node, "tcp", l.DirectAddress(primary))
		if err != nil {
			return err
		}
		defer conn.Close() // in the middle of the handshake
		var packet [5]byte
		if _, err := io.ReadFull(conn, packet[:]); err != nil || packet[4] == 0xff {
			return err
		}
		return errors.New("it sends its greeting")
	}))
	endSessionsOf(t, l, primary, "baton_repl")
	waitDetail(t, l, node, cluster.HostBlocked, primary)

	baton(t, l, primary, "resume")
	waitWithout(t, l, cluster.HostBlocked)
	alike(t, l, primary, node)
	execOn(t, l, primary, "SET GLOBAL max_connect_errors = DEFAULT")
}
