package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

func (h *host) editServerOptions(edit func(string) string) {
	h.t.Helper()
	file := filepath.Join(h.server.Dir, "my.cnf")
	text, err := os.ReadFile(file)
	if err != nil {
		h.t.Fatal(err)
	}
	writeFile(h.t, file, edit(string(text)))
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o700)); err != nil {
		t.Fatal(err)
	}
}

// alwaysRefuses expects the same findings from a dry run and from a client one.
func (h *host) alwaysRefuses(want ...string) {
	h.t.Helper()
	for _, h.DryRun = range []bool{true, false} {
		h.refuses(want...)
	}
}

// knowsUnits makes systemd know exactly these units, with their properties.
func (h *host) knowsUnits(properties map[string]string) {
	h.systemctl = func(_ context.Context, words ...string) (string, error) {
		h.asked = append(h.asked, strings.Join(words, " "))
		known, is := properties[words[len(words)-1]]
		if !is && words[0] != "daemon-reload" {
			return "LoadState=not-found\n", errors.New("no such unit")
		}
		return "LoadState=loaded\n" + known, nil
	}
}

func TestPreflight_ReportsEverythingAtOnce(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, "--plugin-load-add=simple_password_check")
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	writeFile(t, h.units, "a file in place of the directory")
	h.editConfig("\nserver:\n", fmt.Sprintf("\npeer: {port: %d}\nserver:\n  version: \"9.9\"\n  extra_port: 3307\n",
		taken.Addr().(*net.TCPAddr).Port))
	h.write("repl.password", "weak")
	h.editServerOptions(func(text string) string { return strings.Replace(text, "!includedir", "#", 1) })
	h.knowsUnits(map[string]string{defaultUnit: ""})
	h.alwaysRefuses("add the line `!includedir "+h.optionDirs[config.MariaDB][0], "simple_password_check_minimal_length = 8",
		"mariadb.service: systemd does not know", "it cannot be written: not a directory", "peer.port: another program listens",
		"not 9.9", "extra_port 0, not 3307")
}

func TestPreflight_OptionFiles(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	later := filepath.Join(h.optionDirs[config.MariaDB][0], "zzz.cnf")
	writeFile(t, later, "[mariadb]\nread-only = 0\n[mariadb.other]\nskip_slave_start = 0\n")
	h.alwaysRefuses("would start without read_only = ON, because")

	// A server without a directory for option files is accepted once its own file is right.
	h.optionDirs = nil
	h.editServerOptions(func(text string) string { return strings.Replace(text, "!includedir", "#", 1) })
	h.alwaysRefuses("write these options below [mysqld] in " + h.server.Dir)
	h.editServerOptions(func(text string) string {
		return text + "server-id=7\nsync-binlog=1\ninnodb_flush_log_at_trx_commit = 3 # by hand\n"
	})
	h.succeeds()
}

func TestPreflight_MySQL(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, config.MySQL)
	h.server.ExecUnlogged(t, "CREATE DATABASE shop", "INSTALL COMPONENT 'file://component_validate_password'",
		"SET GLOBAL validate_password.length = 40", "SET PERSIST_ONLY super_read_only = OFF")
	h.alwaysRefuses("account baton: its password does not satisfy validate_password.length = 40", "account baton_repl: its",
		"account baton_probe: its", "would start without super_read_only = ON")

	h.Defaults = filepath.Join(t.TempDir(), "admin.cnf")
	writeFile(t, h.Defaults, "[client]\nuser=dba\npassword=secret\n")
	h.alwaysRefuses("temporary password in its error log")
	h.server.ExecUnlogged(t, "UNINSTALL COMPONENT 'file://component_validate_password'", "RESET PERSIST",
		"CREATE USER dba@localhost IDENTIFIED BY 'secret' PASSWORD EXPIRE")
	h.alwaysRefuses("password has expired: set a new one")
	h.server.ExecUnlogged(t, "ALTER USER dba@localhost IDENTIFIED BY 'secret'", "GRANT ALL ON *.* TO dba@localhost")
	h.alwaysRefuses("its administrator lacks GRANT OPTION on *.*")
}

func TestPreflight_Versions(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, config.MySQL)
	client := h.Client
	h.Client = filepath.Join(t.TempDir(), "mysql")
	variables := func(rows string) {
		writeFile(t, h.Client, fmt.Sprintf("#!/bin/sh\nin=$(cat)\nprintf '%%s\\n' \"$in\" | %s \"$@\" || exit\n"+
			"case $in in *'SHOW GLOBAL VARIABLES'*) printf '%s';; esac\n", client, rows))
	}
	variables(`version\t5.7.20-log\n`)
	h.alwaysRefuses("5.7.20 is not supported")
	variables(`rpl_semi_sync_master_enabled\tON\n`)
	h.alwaysRefuses("UNINSTALL PLUGIN rpl_semi_sync_master")
}

func TestBinaryLog_IsResetOnlyWithoutData(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, "--server-id=7")
	h.Defaults = filepath.Join(t.TempDir(), "admin.cnf")
	position := func() string { return h.server.QueryValue(t, "SELECT @@gtid_binlog_pos") }
	keeps := func(why string, run func()) {
		t.Helper()
		before := position()
		if run(); before == "" || position() != before {
			t.Errorf("%s: the position went from %q to %q", why, before, position())
		}
	}

	writeFile(t, h.Defaults, "[client]\nuser=mysql\npassword=secret\n")
	h.server.Exec(t, "CREATE DATABASE shop", "CREATE OR REPLACE USER mysql@localhost IDENTIFIED BY 'secret'",
		"GRANT SELECT ON mysql.* TO mysql@localhost", "GRANT RELOAD, SLAVE MONITOR, CREATE USER ON *.* TO mysql@localhost")
	keeps("the administrator cannot see the data", func() { h.alwaysRefuses("its administrator lacks") })
	h.Defaults = ""

	h.server.Exec(t, "DROP DATABASE shop", "CREATE TABLE mysql.notes (id INT)")
	keeps("a table in a system schema", func() { h.succeeds() })
	h.server.Exec(t, "DROP TABLE mysql.notes", "CREATE DATABASE baton", "CREATE TABLE baton.marker (id INT)")
	keeps("a cluster has begun", func() { h.succeeds() })
	h.server.Exec(t, "DROP DATABASE baton")

	h.Say = func(step string) {
		if strings.HasPrefix(step, "empty its binary log") {
			h.server.ExecUnlogged(t, "CREATE DATABASE late")
		}
	}
	keeps("data arrives after the plan", func() {
		h.steps = nil
		if _, _, err := run(t.Context(), h.plan); err == nil || !strings.Contains(err.Error(), "not empty any more") {
			t.Errorf("setup returns %v", err)
		}
	})
	h.Say = func(string) {}
	h.server.Exec(t, "DROP DATABASE late")
	if h.succeeds(); position() != "" {
		t.Errorf("an empty server keeps the position %s", position())
	}
}

func TestBinaryLog_OfMySQL(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil, config.MySQL, "--server-id=7", "--plugin-load-add=mysql_clone.so")
	executed := func() string { return h.server.QueryValue(t, "SELECT @@gtid_executed") }
	h.server.Exec(t, "SET GLOBAL super_read_only = OFF", "CREATE TABLE mysql.notes (id INT)")
	if h.succeeds(); executed() == "" {
		t.Error("the binary log of a server with a table in a system schema was reset")
	}
	h.server.Exec(t, "DROP TABLE mysql.notes")
	if h.succeeds(); executed() != "" {
		t.Errorf("an empty server keeps %s", executed())
	}
}

func TestSecondCluster_NeedsItsOwnUnitAndDropIn(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	h.editServerOptions(func(text string) string {
		return text + "server-id=7\nsync-binlog=1\ninnodb_flush_log_at_trx_commit=3\n"
	})
	h.editConfig("stop, mariadb]", "stop, mariadb@shop]")
	h.defaultConfig = "/etc/baton/first.yaml"
	released, err := os.ReadFile("../../../packaging/systemd/server.conf")
	if err != nil {
		t.Fatal(err)
	}
	dropIn := filepath.Join(h.units, "mariadb@shop.service.d/baton.conf")
	writeFile(t, filepath.Join(h.shipped, "mariadb.service.d/baton.conf"), string(released))
	writeFile(t, dropIn, "# As an earlier version has copied it.\n"+directives(released))

	other := dbtest.Start(t, dbtest.Options{})
	units := map[string]string{defaultUnit: "ExecStart={ argv[]=/usr/bin/baton run ; }", "mariadb.service": "",
		"mariadb@shop.service": fmt.Sprintf("MainPID=%d", other.PID())}
	h.knowsUnits(units)
	h.alwaysRefuses("no unit would start an agent with it", "mariadb@shop.service: it runs another server")

	units["mariadb@shop.service"] = fmt.Sprintf("MainPID=%d", h.server.PID())
	units["baton-shop.service"] = "ExecStart={ argv[]=/usr/bin/baton run --config " + h.Config + " ; }"
	h.succeeds()
	if !slices.Contains(h.asked, "enable --now baton-shop.service") || slices.Contains(h.asked, "enable --now "+defaultUnit) {
		t.Errorf("systemd was asked %q", h.asked)
	}
	text, err := os.ReadFile(dropIn)
	if err != nil || strings.Count(string(text), "/usr/bin/baton --config "+h.Config+" ") != 2 {
		t.Errorf("the drop-in is %s (%v)", text, err)
	}

	for pid, want := range map[int]bool{h.server.PID(): true, os.Getpid(): true, other.PID(): false} {
		if got, err := StopsServer(t.Context(), h.cfg, pid); got != want || err != nil {
			t.Errorf("the unit with the main process %d stops the server: %t (%v), want %t", pid, got, err, want)
		}
	}
}

func TestPreflight_KernelWithoutMetaTime(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root may ask nftables")
	}
	t.Setenv(nlconn.LacksVariable, string(nlconn.MetaTime))
	newHost(t, nil).alwaysRefuses("gate: the kernel's nftables lacks a feature")
}
