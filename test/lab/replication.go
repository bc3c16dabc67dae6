package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/baton-db/baton/test/lab/network"
)

// Replication configures and checks replication directly on the servers.
type Replication struct {
	labEnv
	servers *Servers
}

// setUpManually makes the first data node writable and makes the others replicate from it, as an
// administrator would.
func (r *Replication) setUpManually(ctx context.Context) error {
	nodes, w := r.DataNodes(), r.dialect()
	for _, n := range nodes[1:] {
		if err := r.servers.Exec(ctx, n, w.stop,
			"SET GLOBAL "+w.timeout+"=3", // by default a replica waits a minute for a dead host
			fmt.Sprintf(w.changeSource, r.sourceHost(nodes[0]), Port, replicationUser, r.Secrets.Replication)+r.channelTLSOptions(n),
			w.start); err != nil {
			return err
		}
	}
	if err := r.servers.Exec(ctx, nodes[0], "SET GLOBAL read_only=OFF"); err != nil {
		return err
	}
	return WaitUntil(ctx, "all replicas replicate from the primary", r.Check)
}

// waitUntilSynced waits until Check succeeds.
func (r *Replication) waitUntilSynced(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	return WaitUntil(ctx, "all replicas replicate from the primary", r.Check)
}

// Check returns an error unless exactly one server is writable, and all others replicate from it
// and have caught up. It queries only the servers, not the agents.
func (r *Replication) Check(ctx context.Context) error {
	primary, err := r.servers.WritablePrimary(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range r.DataNodes() {
		if n != primary {
			errs = append(errs, r.checkReplica(ctx, n, primary))
		}
	}
	return errors.Join(errs...)
}

// Status returns the replica status of the node's server, with MySQL's column names. It returns nil
// if the server is not a replica.
func (r *Replication) Status(ctx context.Context, node string) (map[string]string, error) {
	rows, err := r.servers.queryRows(ctx, node, r.dialect().status)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	status := map[string]string{}
	for name, value := range rows[0] {
		status[mysqlTermReplacer.Replace(name)] = value
	}
	return status, nil
}

var mysqlTermReplacer = strings.NewReplacer("Master", "Source", "Slave", "Replica")

// checkReplica returns an error unless the replica replicates from the primary and has reached the
// primary's current position.
func (r *Replication) checkReplica(ctx context.Context, replica, primary string) error {
	position, err := r.servers.QueryValue(ctx, primary, r.dialect().position)
	if err != nil {
		return err
	}
	status, err := r.Status(ctx, replica)
	if err != nil {
		return err
	}
	source := status["Source_Host"]
	isVIP := len(r.WriterVIPs()) > 0 && source == r.WriterVIPs()[0].String()
	switch {
	case status == nil:
		return fmt.Errorf("%s has no replication source", replica)
	case source != r.address(primary) && source != r.sourceHost(primary) && !isVIP:
		return fmt.Errorf("%s replicates from %s, but the primary is %s", replica, source, primary)
	case status["Replica_IO_Running"] != "Yes" || status["Replica_SQL_Running"] != "Yes":
		return fmt.Errorf("%s: receiver %s, applier %s: %s", replica, status["Replica_IO_Running"],
			status["Replica_SQL_Running"],
			strings.TrimSpace(status["Last_IO_Error"]+" "+status["Last_SQL_Error"]))
	}

	reached, err := r.servers.QueryValue(ctx, replica, fmt.Sprintf(r.dialect().waitForPosition, position))
	if err == nil && reached != "0" {
		err = fmt.Errorf("%s has not applied %s yet", replica, position)
	}
	return err
}

// stallCutName is the name of the packet filter table that stalls or throttles replication.
const stallCutName = "stall"

// Stall drops the packets from the node on its existing replication connections, and on no others.
// It also locks the replication account on that server, so that the replicas cannot reconnect when
// they notice. New transactions then exist only on the node. The account stays locked after Resume.
func (r *Replication) Stall(ctx context.Context, node string) error {
	accounts, err := r.servers.QueryValue(ctx, node,
		"SELECT GROUP_CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE user = '"+replicationUser+"'")
	if err != nil {
		return err
	}
	if err := r.servers.Exec(ctx, node, "SET sql_log_bin = 0", "ALTER USER "+accounts+" ACCOUNT LOCK"); err != nil {
		return err
	}
	replicas, err := r.servers.queryRows(ctx, node,
		"SELECT host AS host FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
	if err != nil {
		return err
	}
	var ports []int
	for _, replica := range replicas {
		_, text, err := net.SplitHostPort(replica["host"])
		port, notNumber := strconv.Atoi(text)
		if err != nil || notNumber != nil {
			return fmt.Errorf("stall replication from %s: invalid replica address %q", node, replica["host"])
		}
		ports = append(ports, port)
	}

	if len(ports) == 0 {
		return fmt.Errorf("stall replication from %s: the server has no replicas", node)
	}
	return r.net.StartDropping(ctx, stallCutName, network.DropConnections(node, Port, ports))
}

// Resume ends a replication stall or throttle.
func (r *Replication) Resume(ctx context.Context) error { return r.net.StopDropping(ctx, stallCutName) }

// ApplierStatements returns the statements that stop and start the applier of a replica.
func (r *Replication) ApplierStatements() (stop, start string) {
	return r.dialect().stop + " SQL_THREAD", r.dialect().start + " SQL_THREAD"
}

// StatusStatement returns the statement that shows the state of a replica.
func (r *Replication) StatusStatement() string { return r.dialect().status }
