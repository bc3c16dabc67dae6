package lab

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// The yardstick: what tutorials tell people to set up, run on the same rig.
// One address moved by VRRP with an advertisement a second, a script that asks
// the server whether it lives, scripts that promote and demote, replicas that
// follow whoever has the address.

// keepalivedFaults are the faults that mean something without Baton.
var keepalivedFaults = []string{
	"crash", "power", "link", "freeze", "partition", "partition-in", "partition-out", "partition-nodes",
	"partition-split", "switchover",
}

// keepalivedPriorities are by data node; the first one wins the address back.
var keepalivedPriorities = [len(dataNodes)]int{150, 100, 90, 80, 70, 60, 50}

const keepalivedConfig = `global_defs {
    router_id NODE
    script_user root
    enable_script_security
}
vrrp_script server_answers {
    script "DIR/check.sh"
    interval 2
    timeout 2
    fall 2
    rise 2
}
vrrp_instance database {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    advert_int 1
    virtual_ipaddress {
        ADDRESS4/32 dev eth0
    }
    virtual_ipaddress_excluded {
        ADDRESS6/128 dev eth0
    }
    track_script {
        server_answers
    }
    notify_master "DIR/promote.sh"
    notify_backup "DIR/demote.sh"
    notify_fault  "DIR/demote.sh"
}
`

// sqlScript runs statements on this node's server, one script at a time:
// keepalived does not wait for one before it starts the next.
const sqlScript = `#!/bin/sh
exec flock DIR/LOCK timeout 10 mariadb --no-defaults --socket=SOCKET --connect-timeout=2 -e "STATEMENTS"
`

func (a *Agents) writeKeepalived(node string) error {
	fill := strings.NewReplacer(
		"NODE", node, "DIR", a.path(node), "SOCKET", a.socket(node),
		"PRIORITY", fmt.Sprint(keepalivedPriorities[slices.Index(a.DataNodes(), node)]),
		"ADDRESS4", a.Addresses()[0].String(), "ADDRESS6", a.Addresses()[1].String())
	script := func(lock, statements string) string {
		return fill.Replace(strings.NewReplacer("LOCK", lock, "STATEMENTS", statements).Replace(sqlScript))
	}

	// keepalived skips a configuration file that can be executed.
	if err := writeFile(a.path(node, "keepalived.conf"), []byte(fill.Replace(keepalivedConfig)), 0o600); err != nil {
		return err
	}
	for file, text := range map[string]string{
		"check.sh":   script("check.lock", "SELECT 1"),
		"promote.sh": script("notify.lock", "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only=OFF"),
		"demote.sh": script("notify.lock", fmt.Sprintf(
			"SET GLOBAL read_only=ON; SET GLOBAL slave_net_timeout=3; STOP SLAVE; CHANGE MASTER TO MASTER_HOST='%s', MASTER_PORT=%d, MASTER_USER='%s', "+
				"MASTER_PASSWORD='%s', MASTER_USE_GTID=current_pos, MASTER_CONNECT_RETRY=1, MASTER_HEARTBEAT_PERIOD=0.5; START SLAVE",
			a.Addresses()[0], Port, replicationUser, a.Secrets.Replication)),
	} {
		if err := writeFile(a.path(node, file), []byte(text), 0o700); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) buildKeepalived(ctx context.Context) error {
	for _, n := range l.DataNodes() {
		if err := l.Agents.writeKeepalived(n); err != nil {
			return err
		}
		if err := l.Agents.Start(ctx, n); err != nil {
			return err
		}
	}
	return l.WaitSteady(ctx)
}

// startKeepalived runs keepalived in the foreground, away from a system-wide one.
func (a *Agents) startKeepalived(node string) error {
	pids := []string{a.path(node, "keepalived.pid"), a.path(node, "vrrp.pid")}
	for _, f := range pids { // it takes any process that has the number in an old one for itself
		if err := Unless(os.ErrNotExist, os.Remove(f)); err != nil {
			return fmt.Errorf("remove a stale pid file: %w", err)
		}
	}
	_, err := a.start(node, agentName(node), "keepalived.log", []string{
		"keepalived", "--dont-fork", "--log-console", "--log-detail", "--vrrp",
		"--use-file=" + a.path(node, "keepalived.conf"), "--pid=" + pids[0], "--vrrp_pid=" + pids[1]})
	return err
}

// renewAll makes all hosts and servers of the yardstick new. It needs that after
// each run: nothing in it repairs what a failover has torn.
func (l *Lab) renewAll(ctx context.Context) error {
	return InTurn(
		func() error { return Each(l.DataNodes(), func(n string) error { return l.Power.off(ctx, n) }) },
		func() error { return Each(l.DataNodes(), func(n string) error { return l.Power.add(ctx, n) }) },
		func() error { return l.renewServers(ctx) },
		func() error { return l.buildKeepalived(ctx) },
	)
}
