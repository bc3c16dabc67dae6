package dbhost

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// scriptedLogins returns its errors in order.
type scriptedLogins struct {
	db.ConnectivityChecker
	errs []error
}

func (s *scriptedLogins) CheckAgentLogin(context.Context) (err error) {
	err, s.errs = s.errs[0], s.errs[1:]
	return err
}

// expiringContext has reached its deadline, but its timer has not fired yet.
type expiringContext struct{ context.Context }

func (expiringContext) Deadline() (time.Time, bool) { return time.Now().Add(-time.Millisecond), true }

func TestRehearsal_RepeatsLoginOnlyBeforeDeadline(t *testing.T) {
	first, second := &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, context.DeadlineExceeded
	for ctx, want := range map[context.Context]error{t.Context(): second, expiringContext{t.Context()}: first} {
		r := loginRehearsal{opts: Options{Config: &config.Config{Node: "db1"}}, server: &scriptedLogins{errs: []error{first, second}}}
		if got := r.tryLogins(ctx, []cluster.NodeName{"db1"}, "db1")[0].err; !errors.Is(got, want) {
			t.Errorf("with a %T, the result is %v, want %v", ctx, got, want)
		}
	}
}
