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

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/platform/kernel"
)

func (h *testHost) editServerOptions(edit func(string) string) {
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

// assertAlwaysRefuses expects the same errors from a dry run and from a real run.
func (h *testHost) assertAlwaysRefuses(want ...string) {
	h.t.Helper()
	for _, h.DryRun = range []bool{true, false} {
		h.assertRefuses(want...)
	}
}

// setSystemdUnits makes the fake systemd report exactly these units, with their properties.
func (h *testHost) setSystemdUnits(properties map[string]string) {
	h.systemctl = func(_ context.Context, words ...string) (string, error) {
		h.systemctlCalls = append(h.systemctlCalls, strings.Join(words, " "))
		known, is := properties[words[len(words)-1]]
		if !is && words[0] != "daemon-reload" {
			return "LoadState=not-found\n", errors.New("no such unit")
		}
		return "LoadState=loaded\n" + known, nil
	}
}

func TestPreflight_ReportsAllProblemsAtOnce(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, "--plugin-load-add=simple_password_check")
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	writeFile(t, h.adminUnitDir, "a file in place of the directory")
	h.editConfig("\nserver:\n", fmt.Sprintf("\npeer: {port: %d}\nserver:\n  version: \"9.9\"\n  extra_port: 3307\n",
		taken.Addr().(*net.TCPAddr).Port))
	h.writeSourceFile("repl.password", "weak")
	h.editServerOptions(func(text string) string { return text + "[mysqld]\nread_only = OFF\n" })
	h.setSystemdUnits(map[string]string{defaultUnit: ""})
	h.assertAlwaysRefuses("it would start without read_only = ON", "simple_password_check_minimal_length = 8",
		"mariadb.service: systemd cannot load", "it is not writable: not a directory", "peer.port: another program listens",
		"not 9.9", "extra_port 0, not 3307")
}

func TestPreflight_ChecksServerOptionFiles(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil)
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	later := filepath.Join(h.optionDirs[flavor.MariaDB][0], "zzz.cnf")
	writeFile(t, later, "[mariadb]\nread-only = 0\n[mariadb.other]\nskip_slave_start = 0\n")
	h.assertAlwaysRefuses("would start without read_only = ON, because")

	// A server without a directory for option files is accepted if its main option file is correct.
	h.optionDirs = nil
	h.editServerOptions(func(text string) string { return strings.Replace(text, "!includedir", "#", 1) })
	h.editServerOptions(func(text string) string {
		return text + "server-id=7\nsync-binlog=1\ninnodb_flush_log_at_trx_commit = 3 # by hand\n"
	})
	h.mustSucceed()
	if slices.ContainsFunc(h.reportedSteps, func(s string) bool { return strings.Contains(s, "zz-baton.cnf") }) {
		t.Errorf("setup changes correct option files: %q", h.reportedSteps)
	}
}

func TestPreflight_ReportsMySQLProblems(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, flavor.MySQL)
	h.server.ExecUnlogged(t, "CREATE DATABASE shop", "INSTALL COMPONENT 'file://component_validate_password'",
		"SET GLOBAL validate_password.length = 40", "SET PERSIST_ONLY super_read_only = OFF")
	h.assertAlwaysRefuses("account baton: its password does not satisfy validate_password.length = 40", "account baton_repl: its",
		"account baton_probe: its", "would start without super_read_only = ON")

	h.DefaultsFile = filepath.Join(t.TempDir(), "admin.cnf")
	writeFile(t, h.DefaultsFile, "[client]\nuser=dba\npassword=secret\n")
	h.assertAlwaysRefuses("temporary password in its error log")
	h.server.ExecUnlogged(t, "UNINSTALL COMPONENT 'file://component_validate_password'", "RESET PERSIST",
		"CREATE USER dba@localhost IDENTIFIED BY 'secret' PASSWORD EXPIRE")
	h.assertAlwaysRefuses("password has expired: set a new one")
	h.server.ExecUnlogged(t, "ALTER USER dba@localhost IDENTIFIED BY 'secret'", "GRANT ALL ON *.* TO dba@localhost")
	h.assertAlwaysRefuses("its administrator lacks GRANT OPTION on *.*")
}

func TestPreflight_ChecksServerVersion(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, flavor.MySQL)
	client := h.Client
	h.Client = filepath.Join(t.TempDir(), "mysql")
	variables := func(rows string) {
		writeFile(t, h.Client, fmt.Sprintf("#!/bin/sh\nin=$(cat)\nprintf '%%s\\n' \"$in\" | %s \"$@\" || exit\n"+
			"case $in in *'SHOW GLOBAL VARIABLES'*) printf '%s';; esac\n", client, rows))
	}
	variables(`version\t5.6.51-log\n`)
	h.assertAlwaysRefuses("5.6.51 is not supported")
}

func TestBinaryLog_IsResetOnlyIfServerIsEmpty(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, "--server-id=7")
	h.DefaultsFile = filepath.Join(t.TempDir(), "admin.cnf")
	position := func() string { return h.server.QueryValue(t, "SELECT @@gtid_binlog_pos") }
	assertKeepsBinlog := func(why string, run func()) {
		t.Helper()
		before := position()
		if run(); before == "" || position() != before {
			t.Errorf("%s: the position went from %q to %q", why, before, position())
		}
	}

	writeFile(t, h.DefaultsFile, "[client]\nuser=mysql\npassword=secret\n")
	h.server.Exec(t, "CREATE DATABASE shop", "CREATE OR REPLACE USER mysql@localhost IDENTIFIED BY 'secret'",
		"GRANT SELECT ON mysql.* TO mysql@localhost", "GRANT RELOAD, SLAVE MONITOR, CREATE USER ON *.* TO mysql@localhost")
	assertKeepsBinlog("the administrator cannot see the data", func() { h.assertAlwaysRefuses("its administrator lacks") })
	h.DefaultsFile = ""

	h.server.Exec(t, "DROP DATABASE shop", "CREATE TABLE mysql.notes (id INT)")
	assertKeepsBinlog("a table in a system schema", func() { h.mustSucceed() })
	h.server.Exec(t, "DROP TABLE mysql.notes", "CREATE DATABASE baton", "CREATE TABLE baton.marker (id INT)")
	assertKeepsBinlog("a cluster has begun", func() { h.mustSucceed() })
	h.server.Exec(t, "DROP DATABASE baton")

	h.OnStep = func(step string) {
		if strings.HasPrefix(step, "reset the binary log") {
			h.server.ExecUnlogged(t, "CREATE DATABASE late")
		}
	}
	assertKeepsBinlog("data arrives after the plan", func() {
		h.steps = nil
		if _, _, err := executePlan(t.Context(), h.plan); err == nil || !strings.Contains(err.Error(), "not empty any more") {
			t.Errorf("setup returns %v", err)
		}
	})
	h.OnStep = func(string) {}
	h.server.Exec(t, "DROP DATABASE late")
	if h.mustSucceed(); position() != "" {
		t.Errorf("an empty server keeps the position %s", position())
	}
}

func TestBinaryLog_IsResetOnlyIfMySQLServerIsEmpty(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil, flavor.MySQL, "--server-id=7", "--plugin-load-add=mysql_clone.so")
	executed := func() string { return h.server.QueryValue(t, "SELECT @@global.gtid_executed") }
	h.server.Exec(t, "SET GLOBAL super_read_only = OFF", "CREATE TABLE mysql.notes (id INT)")
	if h.mustSucceed(); executed() == "" {
		t.Error("the binary log of a server with a table in a system schema was reset")
	}
	h.server.Exec(t, "DROP TABLE mysql.notes")
	if h.mustSucceed(); executed() != "" {
		t.Errorf("an empty server keeps %s", executed())
	}
}

func TestSecondClusterOnHost_NeedsSeparateSystemdUnitAndDropIn(t *testing.T) {
	t.Parallel()
	h := newTestHost(t, nil)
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
	dropIn := filepath.Join(h.adminUnitDir, "mariadb@shop.service.d/baton.conf")
	writeFile(t, filepath.Join(h.packageUnitDir, "mariadb.service.d/baton.conf"), string(released))
	writeFile(t, dropIn, "# As an earlier version has copied it.\n"+unitDirectives(released))

	other := dbtest.Start(t, dbtest.Options{})
	units := map[string]string{defaultUnit: "ExecStart={ argv[]=/usr/bin/baton run ; }", "mariadb.service": "",
		"mariadb@shop.service": fmt.Sprintf("MainPID=%d", other.PID())}
	h.setSystemdUnits(units)
	h.assertAlwaysRefuses("no systemd unit starts an agent with this file", "mariadb@shop.service: it runs a different server")

	units["mariadb@shop.service"] = fmt.Sprintf("MainPID=%d", h.server.PID())
	units["baton-shop.service"] = "ExecStart={ argv[]=/usr/bin/baton run --config " + h.Config + " ; }"
	h.mustSucceed()
	if !slices.Contains(h.systemctlCalls, "enable --now baton-shop.service") || slices.Contains(h.systemctlCalls, "enable --now "+defaultUnit) {
		t.Errorf("systemctl calls: %q", h.systemctlCalls)
	}
	text, err := os.ReadFile(dropIn)
	if err != nil || strings.Count(string(text), "/usr/bin/baton --config "+h.Config+" ") != 2 {
		t.Errorf("the drop-in is %s (%v)", text, err)
	}

	for pid, want := range map[int]bool{h.server.PID(): true, os.Getpid(): true, other.PID(): false} {
		if got, err := SystemdUnitRunsServer(t.Context(), h.cfg, pid); got != want || err != nil {
			t.Errorf("the unit with the main process %d stops the server: %t (%v), want %t", pid, got, err, want)
		}
	}
}

func TestPreflight_RejectsKernelOfCentOS7(t *testing.T) {
	t.Setenv(kernel.MissingFeaturesEnv, string(kernel.Pidfd))
	t.Setenv(kernel.ReleaseEnv, "3.10.0-1160.el7.x86_64")
	newTestHost(t, nil).assertAlwaysRefuses("Linux 3.10.0-1160.el7.x86_64 (RHEL or CentOS 7) is not supported")
}
