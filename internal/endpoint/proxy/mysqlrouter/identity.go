package mysqlrouter

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// serverIdentity identifies a MySQL or MariaDB server.
type serverIdentity struct {
	id   uint32
	host string
	port int
}

func (w serverIdentity) String() string {
	return fmt.Sprintf("server_id %d of %s, port %d,", w.id, w.host, w.port)
}

// verifyServerReachedViaRouter checks that a connection through MySQL Router reaches the database
// server of the given node.
func (e *Endpoint) verifyServerReachedViaRouter(ctx context.Context, node cluster.NodeName) error {
	routed, err := e.queryIdentity(ctx, e.o.Listen.String(), e.o.RouterTLS)
	if err != nil {
		return fmt.Errorf("identify the server behind %s: %w", e.o.Listen, err)
	}
	e.statusText = fmt.Sprintf("through %s, %s responds", e.o.Listen, routed)
	var unreachable []string // unreachable replicas; MySQL Router may be routing to one of them
	for _, s := range e.serversWithNodeFirst(node) {
		direct, err := e.queryIdentity(ctx, s.HostPort(), e.o.TLS[s.Node])
		switch {
		case err != nil && s.Node == node:
			return fmt.Errorf("query %s directly: %w", node, err)
		case err != nil:
			unreachable = append(unreachable, fmt.Sprintf("%s (%v)", s.Node, err))
		case direct == routed && s.Node == node:
			return nil
		case direct == routed:
			return endpoint.WrongTargetErrorf("%s responds at %s, but %s specifies %s: check that this is the port of [routing:%s]", s.Node,
				e.o.Listen, e.o.File, node, e.o.Section)
		}
	}

	if len(unreachable) > 0 {
		return endpoint.WrongTargetErrorf("%s responds at %s, but %s specifies %s, which is a different server. The responding server may be one of the unreachable replicas: %s; check that this is the port of [routing:%s]",
			routed, e.o.Listen, e.o.File, node, strings.Join(unreachable, ", "), e.o.Section)
	}
	return endpoint.WrongTargetErrorf("%s responds at %s, but is not the server of any node", routed, e.o.Listen)
}

// queryIdentity asks the server at the address for its server_id, host name and port. It logs in
// fully and closes the connection cleanly. It uses at most half of the time that remains in ctx, so
// that the error can still name the server that did not respond.
func (e *Endpoint) queryIdentity(ctx context.Context, address string, tls *dbtls.Client) (identity serverIdentity, err error) {
	if end, limited := ctx.Deadline(); limited {
		half := time.Until(end) / 2
		short, cancel := context.WithTimeoutCause(ctx, half,
			fmt.Errorf("no response within %s", half.Round(100*time.Millisecond)))
		defer cancel()
		ctx = short
	}

	c := mysql.NewConfig()
	c.User, c.Passwd = e.o.User, e.o.Password
	c.Net, c.Addr = "tcp", address
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton"
	connector, err := tls.Connector(c)
	if err != nil {
		return serverIdentity{}, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	err = db.QueryRowContext(ctx, "SELECT @@global.server_id, @@global.hostname, @@global.port").Scan(&identity.id, &identity.host,
		&identity.port)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return identity, err
}
