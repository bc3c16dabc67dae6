//go:build lab

package e2e_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// externalServer is a database server on the client host that is not a node of the cluster.
type externalServer struct {
	process.Process
	db   *sql.DB
	host string
}

// startExternalServer starts a server outside the cluster, with server_id 900 and the same initial
// data as the lab's nodes.
func startExternalServer(t *testing.T, l *lab.Lab, options ...string) *externalServer {
	t.Helper()
	p, err := l.Servers.StartOutside(testContext(t), options...)
	noError(t, err)

	cfg := mysql.NewConfig()
	cfg.User, cfg.Net, cfg.Addr, cfg.Logger = "root", "unix", filepath.Join(l.HostDir(lab.OutsideServer), "mysqld.sock"), &mysql.NopLogger{}
	connector, err := mysql.NewConnector(cfg)
	noError(t, err)
	s := &externalServer{Process: p, db: sql.OpenDB(connector)}
	s.host = l.HostAddress(lab.OutsideHost)
	t.Cleanup(func() { _ = s.db.Close() })
	return s
}

func (s *externalServer) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, q := range statements {
		if _, err := s.db.ExecContext(testContext(t), q); err != nil {
			t.Fatalf("%s failed on the external server: %v", q, err)
		}
	}
}

// createReplicationAccountSQL contains the statements that create the account used by
// changeSourceStatements.
var createReplicationAccountSQL = []string{"CREATE USER outside@'%' IDENTIFIED BY 'Outside-1'", "GRANT REPLICATION SLAVE ON *.* TO outside@'%'"}

// changeSourceStatements returns the statements that configure and start a replication channel.
func changeSourceStatements(flavorName, channel, host string) []string {
	if flavorName == flavor.MySQL {
		return []string{fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_USER='outside', SOURCE_PASSWORD='Outside-1', "+
			"SOURCE_AUTO_POSITION=1, SOURCE_CONNECT_RETRY=1, GET_SOURCE_PUBLIC_KEY=1 FOR CHANNEL '%s'", host, channel),
			fmt.Sprintf("START REPLICA FOR CHANNEL '%s'", channel)}
	}
	return []string{fmt.Sprintf("CHANGE MASTER '%s' TO MASTER_HOST='%s', MASTER_USER='outside', MASTER_PASSWORD='Outside-1', "+
		"MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=1", channel, host), fmt.Sprintf("START SLAVE '%s'", channel)}
}

// requireCondition waits for a condition on a node and checks its detail.
func requireCondition(t *testing.T, l *lab.Lab, node string, reason cluster.Reason, texts ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s reports %s with %q", node, reason, texts), func(ctx context.Context) error {
		detail, err := waitCondition(ctx, l, node, reason, true)
		for _, text := range texts {
			if err == nil && !strings.Contains(detail, text) {
				err = fmt.Errorf("the condition detail is %q", detail)
			}
		}
		return err
	}))
}

func requireNoCondition(t *testing.T, l *lab.Lab, node string, reason cluster.Reason) {
	t.Helper()
	_, err := waitCondition(testContext(t), l, node, reason, false)
	noError(t, err)
}

// waitForQueryResult waits until a query on a node's server returns the wanted value.
func waitForQueryResult(t *testing.T, l *lab.Lab, node, query, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s returns %s on %s", query, want, node), func(ctx context.Context) error {
		got, err := l.Servers.QueryValue(ctx, node, query)
		if err == nil && got != want {
			err = fmt.Errorf("the query returned %s", got)
		}
		return err
	}))
}
