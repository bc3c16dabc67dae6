package e2e_test

import (
	"context"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab"
)

// startOutsideReplica starts an asynchronous replica that follows the VIP until the test ends.
func startOutsideReplica(t *testing.T, l *lab.Lab, primary string) *externalServer {
	execOn(t, l, primary, createReplicationAccountSQL...)
	s := startExternalServer(t, l)
	t.Cleanup(func() { _ = s.Signal(unix.SIGKILL) })
	s.exec(t, changeSourceStatements(l.Flavor, "", l.WriterVIPs()[0].String())...)
	return s
}

func (s *externalServer) awaitValue(t *testing.T, query, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s returns %s on the external server", query, want), func(ctx context.Context) error {
		var got string
		if err := s.db.QueryRowContext(ctx, query).Scan(&got); err != nil || got == want {
			return err
		}
		return fmt.Errorf("it returns %s", got)
	}))
}
