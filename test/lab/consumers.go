package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab/process"
)

// RebuildOutsideReplica replaces the databases of OutsideServer with a dump of the primary, and makes
// it an asynchronous replica of the VIP. The user must have the application's password.
func (l *Lab) RebuildOutsideReplica(ctx context.Context, primary, user string) error {
	w, file := l.dialect(), l.path(OutsideServer, "dump.sql")
	reset := []string{w.stop, "RESET MASTER", "SET GLOBAL " + w.timeout + " = 3"}
	changeSource := fmt.Sprintf(w.changeSource, l.WriterVIPs()[0], Port, user, l.Secrets.App)
	prefix := ", " + strings.ToUpper(w.source)
	if l.Hardened {
		changeSource += prefix + "_SSL=1" + prefix + "_SSL_VERIFY_SERVER_CERT=0" // the certificates do not contain the VIP
	}
	if l.Flavor == flavor.MySQL {
		changeSource += prefix + "_RETRY_COUNT=86400"
		if flavor.IsVersionAtLeast(l.Version, "8.2.0") {
			reset[1] = "RESET BINARY LOGS AND GTIDS"
		}
	}
	return RunSteps(
		func() error { return l.Servers.Exec(ctx, OutsideServer, append(reset, "RESET "+w.replica)...) },
		func() error { return l.DataDirs.writeDump(ctx, primary, file, "--add-drop-database") },
		func() error {
			dump, err := os.Open(file)
			if err != nil {
				return fmt.Errorf("load a dump: %w", err)
			}
			defer dump.Close()
			cmd := exec.CommandContext(ctx, l.serverTool(w.client), "--no-defaults", "--socket="+l.serverSocket(OutsideServer),
				"--user=root", "--init-command=SET SESSION sql_log_bin = 0")
			cmd.Stdin = dump
			return process.RunCommand(cmd)
		},
		func() error { return l.Servers.Exec(ctx, OutsideServer, changeSource, w.start) },
	)
}

// Position returns the GTID position of the node's server.
func (r *Replication) Position(ctx context.Context, node string) (string, error) {
	return r.servers.QueryValue(ctx, node, r.dialect().position)
}

// CanStreamBinlog reports whether the server's binlog program can connect with a GTID position.
func (l *Lab) CanStreamBinlog() bool {
	return l.Flavor == flavor.MySQL || flavor.IsVersionAtLeast(l.Version, "10.8.0")
}

// BinlogStreamCommand returns a command that connects from a host to the VIP with the replication
// protocol, and prints the transactions after a GTID position as they arrive. The user must have the
// application's password.
func (l *Lab) BinlogStreamCommand(ctx context.Context, host, user, position string) *exec.Cmd {
	w := l.dialect()
	args := []string{"netns", "exec", l.Network.Namespace(host), "stdbuf", "-oL", l.serverTool(w.binlog), "--no-defaults",
		"--host=" + l.WriterVIPs()[0].String(), "--user=" + user, "--stop-never", "--verbose", "--base64-output=DECODE-ROWS"}
	if l.Flavor == flavor.MySQL {
		args = append(args, "--read-from-remote-"+w.source+"=BINLOG-DUMP-GTIDS", "--connection-server-id=901", "--exclude-gtids="+position)
	} else {
		args = append(args, "--read-from-remote-server", "--stop-never-slave-server-id=901", "--start-position="+position,
			"--skip-gtid-strict-mode", fmt.Sprintf("--ssl=%t", l.Hardened), "--skip-ssl-verify-server-cert")
	}
	cmd := exec.CommandContext(ctx, "ip", append(args, "")...) // the server chooses the file
	cmd.Env = append(os.Environ(), "MYSQL_PWD="+l.Secrets.App)
	return cmd
}
