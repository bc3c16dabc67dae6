package client_test

import (
	"database/sql"
	"errors"
	"regexp"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/ops/advise"
)

// testAdvisedDSN uses the plain driver with the parameters that baton advise client prints.
func testAdvisedDSN(run subtestRunner) {
	run("advised DSN of the plain driver", "", func(f *fixture) {
		advice, err := advise.RecommendClientSettings("go", advise.ClusterInfo{})
		f.must(err)
		parameters := regexp.MustCompile(`/shop(\?[^"]+)"`).FindStringSubmatch(advice.Snippet)
		if parameters == nil {
			f.Fatalf("no DSN in\n%s", advice.Snippet)
		}
		db, err := sql.Open("mysql", "app:secret@tcp("+address(f.old)+")/app"+parameters[1])
		f.must(err)
		defer db.Close()

		err = f.runWithFault(f.demote, func() error {
			_, err := db.Exec("CALL two(1)")
			return err
		})
		if !errors.Is(err, &mysql.MySQLError{Number: 1290}) {
			f.Errorf("an interrupted procedure returns %v, want error 1290 and no resend", err)
		}
		db.SetMaxIdleConns(0)
		if err := db.Ping(); !errors.Is(err, &mysql.MySQLError{Number: 1242}) {
			f.Errorf("a new connection to a read-only server returns %v, want error 1242", err)
		}
	})
}
