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

// Replication asks and tells the servers whom they follow.
type Replication struct {
	ground
	servers *Servers
}

// byHand makes the first data node writable and the others follow it, as an administrator
// would.
func (r *Replication) byHand(ctx context.Context) error {
	nodes, w := r.DataNodes(), r.words()
	for _, n := range nodes[1:] {
		if err := r.servers.Do(ctx, n, w.stop,
			"SET GLOBAL "+w.timeout+"=3", // by default a replica waits a minute for a dead host
			fmt.Sprintf(w.changeSource, r.sourceHost(nodes[0]), Port, replicationUser, r.Secrets.Replication)+r.channelTLS(n),
			w.start); err != nil {
			return err
		}
	}
	if err := r.servers.Do(ctx, nodes[0], "SET GLOBAL read_only=OFF"); err != nil {
		return err
	}
	return Until(ctx, "all replicas follow", r.Check)
}

// await waits until Check succeeds.
func (r *Replication) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	return Until(ctx, "all replicas follow", r.Check)
}

// Check reports what is wrong with replication, asking nobody but the
// servers: one is writable, all others receive and apply from it, and have
// what it has.
func (r *Replication) Check(ctx context.Context) error {
	primary, err := r.servers.WritablePrimary(ctx)
	if err != nil {
		return err
	}
	var wrong []error
	for _, n := range r.DataNodes() {
		if n != primary {
			wrong = append(wrong, r.following(ctx, n, primary))
		}
	}
	return errors.Join(wrong...)
}

// Status is what a node's server says of itself as a replica, in MySQL's words; nil if it is
// none.
func (r *Replication) Status(ctx context.Context, node string) (map[string]string, error) {
	rows, err := r.servers.rows(ctx, node, r.words().status)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	status := map[string]string{}
	for name, value := range rows[0] {
		status[newWords.Replace(name)] = value
	}
	return status, nil
}

var newWords = strings.NewReplacer("Master", "Source", "Slave", "Replica")

// following reports what keeps a replica from having what the primary has now.
func (r *Replication) following(ctx context.Context, replica, primary string) error {
	position, err := r.servers.Ask(ctx, primary, r.words().position)
	if err != nil {
		return err
	}
	status, err := r.Status(ctx, replica)
	if err != nil {
		return err
	}
	source := status["Source_Host"]
	switch {
	case status == nil:
		return fmt.Errorf("%s follows nobody", replica)
	case source != r.address(primary) && source != r.sourceHost(primary) && source != r.Addresses()[0].String():
		return fmt.Errorf("%s follows %s, the primary is %s", replica, source, primary)
	case status["Replica_IO_Running"] != "Yes" || status["Replica_SQL_Running"] != "Yes":
		return fmt.Errorf("%s: receiver %s, applier %s: %s", replica, status["Replica_IO_Running"],
			status["Replica_SQL_Running"],
			strings.TrimSpace(status["Last_IO_Error"]+" "+status["Last_SQL_Error"]))
	}

	reached, err := r.servers.Ask(ctx, replica, fmt.Sprintf(r.words().await, position))
	if err == nil && reached != "0" {
		err = fmt.Errorf("%s has not applied %s yet", replica, position)
	}
	return err
}

// theStall is the name of the cut by which replication stands still.
const theStall = "stall"

// Stall has the replicas of a node receive nothing more over the
// connections that they have, and nobody notice for some seconds: frames of those
// alone are lost. What the node commits from then on is nowhere else, until the
// replicas connect again.
func (r *Replication) Stall(ctx context.Context, node string) error {
	replicas, err := r.servers.rows(ctx, node,
		"SELECT host AS host FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
	if err != nil {
		return err
	}
	var ports []int
	for _, replica := range replicas {
		_, text, err := net.SplitHostPort(replica["host"])
		port, notNumber := strconv.Atoi(text)
		if err != nil || notNumber != nil {
			return fmt.Errorf("stall the replication from %s: a replica is at %q", node, replica["host"])
		}
		ports = append(ports, port)
	}

	if len(ports) == 0 {
		return fmt.Errorf("stall the replication from %s: it has no replicas", node)
	}
	return r.net.Cut(ctx, theStall, network.Streams(node, Port, ports))
}

// Resume ends that.
func (r *Replication) Resume(ctx context.Context) error { return r.net.Mend(ctx, theStall) }
