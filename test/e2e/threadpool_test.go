//go:build lab

package e2e_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/test/lab"
)

// Read-only clients fill the queue of MariaDB's thread pool, so that every statement of the agents
// waits for longer than timing.hang. The server is overloaded, as the next primary would be.
func TestLoad_SaturatedThreadPoolCausesNoFailover(t *testing.T) {
	t.Parallel()
	const clients, rounds = 80, 2
	pool := []string{"thread_handling=pool-of-threads", "thread_pool_size=1", "thread_pool_max_threads=6"}
	runSubtestsInOneLab(t, lab.Options{Settings: pool}, labSubtest{"mariadb", func(t *testing.T, l *lab.Lab) {
		ctx, primary := testContext(t), currentPrimary(t, l)
		before, err := l.Agents.Status(ctx, primary)
		noError(t, err)
		c := mysql.NewConfig()
		c.User, c.Passwd, c.Net, c.Addr, c.Logger = "app", l.Secrets.App, "tcp", vipAddress(l), &mysql.NopLogger{}
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, l.ClientHosts()[0], network, address)
		}
		connector, err := mysql.NewConnector(c)
		noError(t, err)
		db := sql.OpenDB(connector)
		defer db.Close()
		conns := make([]*sql.Conn, clients)
		for i := range conns {
			conns[i], err = db.Conn(ctx)
			noError(t, err)
			defer conns[i].Close()
		}

		var running sync.WaitGroup
		errs := make([]error, clients)
		for i, conn := range conns {
			running.Go(func() {
				for n := 0; n < rounds && errs[i] == nil; n++ {
					_, errs[i] = conn.ExecContext(ctx, "DO SLEEP(0.3)")
				}
			})
		}
		running.Wait()
		noError(t, errors.Join(errs...))
		noError(t, l.WaitSteady(ctx))
		after, err := l.Agents.Status(ctx, primary)
		noError(t, err)
		failovers, kills := after.Epoch-before.Epoch, countLogOccurrences(t, l, logKilled, primary)
		if busy := countLogOccurrences(t, l, "answering other clients", primary); failovers != 0 || kills != 0 || busy == 0 {
			t.Errorf("%d failovers, %d kills, %d times busy; want only a busy server", failovers, kills, busy)
		}
	}})
}
