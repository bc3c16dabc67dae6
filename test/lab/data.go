package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/process"
)

// Data is what the servers keep: directories, and disks of their own.
type Data struct {
	ground
	servers *Servers
}

// accounts makes the accounts, with no more rights than Baton says it needs,
// and the application's table; a statement a line. Every server gets them
// before it writes its first binary log, so all start out equal.
func (d *Data) accounts() (string, error) {
	driver, err := drivers.ForFlavor(d.Flavor)
	if err != nil {
		return "", err
	}
	var from []string
	for _, n := range d.Nodes() {
		from = append(from, d.host(n).IPv4().String(), d.host(n).IPv6().String())
	}
	statements := []string{"FLUSH PRIVILEGES"} // the server that runs this was started without them
	statements = append(statements, driver.AccountSQL(db.Accounts{
		Agent:       db.Account{User: agentUser, Password: d.Secrets.Agent},
		Replication: db.Account{User: replicationUser, Password: d.Secrets.Replication},
		Probe:       db.Account{User: probeUser, Password: d.Secrets.Probe},
		ClientHosts: from,
	})...)

	statements = append(statements, d.requireTLS(from)...)
	statements = append(statements, load.Schema()...)
	app := fmt.Sprintf("CREATE USER %%s@'%%%%' IDENTIFIED BY '%s'", d.Secrets.App)
	statements = append(statements, fmt.Sprintf(app, appUser))
	if d.Defaults {
		statements = append(statements, fmt.Sprintf("GRANT ALL PRIVILEGES ON app.* TO %s@'%%'", appUser),
			fmt.Sprintf(app, bossUser), fmt.Sprintf("GRANT ALL PRIVILEGES ON *.* TO %s@'%%'", bossUser))
	} else {
		statements = append(statements, fmt.Sprintf("GRANT SELECT, INSERT, UPDATE, DELETE ON app.* TO %s@'%%'", appUser))
	}
	return strings.Join(statements, ";\n") + ";\n", nil
}

// makeTemplate initialises one data directory, from which all are copied.
func (d *Data) makeTemplate(ctx context.Context) error {
	sql, err := d.accounts()
	if err != nil {
		return err
	}
	accounts := d.path("accounts.sql")
	if err := writeFile(accounts, []byte(sql), 0o600); err != nil {
		return err
	}
	if d.Flavor == config.MySQL {
		err := process.Run(ctx, d.Program, "--no-defaults", "--initialize-insecure",
			"--user=root", "--skip-log-bin",
			"--datadir="+d.path("template"), "--tmpdir="+d.path("tmp"), "--secure-file-priv=NULL",
			"--character-set-server=utf8mb4",
			"--loose-innodb-redo-log-capacity=32M", "--innodb-doublewrite=OFF", "--innodb-flush-log-at-trx-commit=2",
			"--init-file="+accounts)
		// Every server gives itself a UUID of its own.
		return errors.Join(err, Unless(os.ErrNotExist, os.Remove(d.path("template", "auto.cnf"))))
	}

	cnf := d.path("template.cnf")
	settings := fmt.Sprintf("[mariadbd]\n%s%sdatadir=%s\ntmpdir=%s\nskip_log_bin\n", mariadbShared, mariadbSettings,
		d.path("template"), d.path("tmp")) // what happens here is not history
	if err := writeFile(cnf, []byte(settings), 0o640); err != nil {
		return err
	}
	return process.Run(ctx, d.program("mariadb-install-db"), "--defaults-file="+cnf, "--tmpdir="+d.path("tmp"),
		"--auth-root-authentication-method=socket",
		"--skip-test-db", "--skip-name-resolve", "--force", // a machine need not know its own name
		"--extra-file="+accounts)
}

// fresh gives a node, whose server is not running, the data that all nodes
// start with.
func (d *Data) fresh(ctx context.Context, node string) error {
	if err := os.RemoveAll(d.dataDir(node)); err != nil {
		return fmt.Errorf("remove the data of %s: %w", node, err)
	}
	return process.Run(ctx, "cp", "-a", "--reflink=auto", d.path("template"), d.dataDir(node))
}

// Wipe kills a node's server and empties its data directory: a lost disk,
// or a host that is new.
func (d *Data) Wipe(ctx context.Context, node string) error {
	return d.locked(node, func() error { // its agent must not start the server meanwhile
		return InTurn(
			func() error { return d.kill(ctx, serverName(node)) },
			func() error { return os.RemoveAll(d.dataDir(node)) },
			func() error { return os.Mkdir(d.dataDir(node), 0o750) },
		)
	})
}

// Old are the directories beside a node's data: what a reclone has kept, or
// has left behind.
func (d *Data) Old(node string) ([]string, error) { return filepath.Glob(d.dataDir(node) + ".*") }

// renew gives a node what a dump of the primary holds, which goes on meanwhile. It cannot be
// the data of a server that has never been used, replicated from the beginning: a server skips
// the transactions that bear its own id, and an old primary wrote some. The node's server runs
// out of everybody's sight while it takes the dump: its agent would have it follow with half
// of the data.
func (d *Data) renew(ctx context.Context, node, primary string) error {
	if primary == node {
		return fmt.Errorf("%s is the primary, and nobody else has its data", node)
	}
	file := d.path(node, "dump.sql")
	return d.locked(node, func() error { // its agent must not start the server meanwhile
		return InTurn(
			func() error { return d.stop(ctx, serverName(node), time.Minute) },
			func() error { return d.fresh(ctx, node) },
			func() error { return d.dump(ctx, primary, file) },
			func() error { return d.load(ctx, node, file) },
			func() error { return os.Remove(file) },
		)
	})
}

// dump writes all databases of a server but its own accounts, which are alike
// everywhere, and the GTID position that they are of.
func (d *Data) dump(ctx context.Context, node, file string) error {
	names, err := d.servers.Ask(ctx, node, "SELECT GROUP_CONCAT(schema_name SEPARATOR '/') FROM information_schema.schemata "+
		"WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')")
	if err != nil {
		return err
	}
	args := []string{"--no-defaults", "--socket=" + d.socket(node), "--user=root", "--single-transaction",
		"--events", "--routines", "--result-file=" + file}
	args = append(append(args, d.words().dumpArgs...), "--databases")
	return process.Run(ctx, d.program(d.words().dump), append(args, strings.Split(names, "/")...)...)
}

// load has a node's server, which does not run, take a dump.
func (d *Data) load(ctx context.Context, node, file string) error {
	dump, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("load a dump: %w", err)
	}
	defer dump.Close()
	socket, name := d.path(node, "load.sock"), node+"-loader"
	p, err := d.start(node, name, "mysqld.log", append([]string{d.Program, "--defaults-file=" + d.path(node, "my.cnf"),
		"--socket=" + socket, "--skip-networking", "--event-scheduler=OFF"}, d.words().loaderArgs...))
	if err != nil {
		return err
	}
	run := func(ctx context.Context, stdin *os.File, arg string) error {
		cmd := exec.CommandContext(ctx, d.program(d.words().client), "--no-defaults", "--socket="+socket, "--user=root", arg)
		cmd.Stdin = stdin
		return process.RunCommand(cmd)
	}

	err = Await(ctx, p, name+" is up", d.path(node, "mysqld.log"),
		func(ctx context.Context) error { return run(ctx, nil, "--execute=SELECT 1") })
	if err == nil {
		// It is no history of this server's own.
		err = run(ctx, dump, "--init-command=SET SESSION sql_log_bin = 0")
	}
	return errors.Join(err, p.Stop(ctx, time.Minute))
}
