package dbtls_test

import (
	"context"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/dbtls"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestLoginBackoff_LimitsAttempts(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		account, state := cluster.AccountState{Revision: "1"}, cluster.ServerUp
		b := &dbtls.LoginBackoff{ServerFact: func() cluster.Fact {
			return cluster.Fact{Server: cluster.ServerFact{State: state}, Accounts: map[string]cluster.AccountState{"u": account}}
		}}
		login, denied := dbtls.Login{User: "u", Password: "old"}, &mysql.MySQLError{Number: 1045}
		expect := func(when string, response error, want int) {
			t.Helper()
			attempts := 0
			for range 60 {
				_ = b.Try(login, func() error { attempts++; return response })
				time.Sleep(time.Second)
			}
			if attempts != want {
				t.Errorf("%s: %d attempts in a minute, want %d", when, attempts, want)
			}
		}
		expect("at first", denied, 7)
		expect("later", denied, 4)
		account.LimitsFailures = true
		b.RetryNow()
		expect("with a lock-out policy", denied, 0)
		account.Revision = "2"
		expect("after a change of the account", denied, 1)
		login.Password = "new"
		expect("with another password", denied, 1)
		state = cluster.ServerHung
		expect("with a hung server", context.DeadlineExceeded, 60)
		expect("with a hung server that still checks passwords", denied, 1)
		state, account.Revision = cluster.ServerUp, "3"
		expect("after the repair", nil, 60)
	})
}
