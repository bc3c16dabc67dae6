package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/command"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/initcmd"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/support"
	"github.com/baton-db/baton/internal/db/wire"
	"github.com/baton-db/baton/internal/doctor"
	"github.com/baton-db/baton/internal/whole"
)

// server plans what makes this host's database server fit for the cluster.
func (p *plan) server(ctx context.Context) config.Findings {
	own := p.cfg.ServerOf(p.cfg.Node)
	about := "server of " + string(p.cfg.Node)
	passwords, found := p.cfg.Passwords()
	if len(found.Errors()) > 0 {
		return found
	}
	a, err := newAdmin(own.Flavor, own.Socket, p.Options)
	if err != nil {
		return config.Findings{refuse(about, err.Error(), "see there, or name the program with --client")}
	}
	a.hidden = passwords.Hidden()
	s, err := a.look(ctx, own.Flavor, userNames(own))
	if err != nil {
		return config.Findings{refuse(about, "its administrator cannot ask it: "+oneLine(err),
			"start it, and see that `"+a.program+" --socket="+own.Socket+
				"` lets you in; an account that is kept elsewhere is named with --defaults-file")}
	}

	if f := unfit(about, own, s); len(f) > 0 {
		return f
	}
	p.admin, p.found = a, s
	accounts, err := p.accounts(ctx, passwords, own, nil)
	if err != nil {
		return config.Findings{refuse(about, oneLine(err), "name an administrator with all privileges with --defaults-file")}
	}
	if p.cfg.Mode == cluster.Observe {
		return accounts.found // observe mode changes no setting
	}
	return append(accounts.found, p.options(ctx, own, about)...)
}

// unfit refuses a server that no setting makes fit.
func unfit(about string, own config.Server, s server) (found config.Findings) {
	if no, refused := errors.AsType[*support.Error](support.Judge(s.variables)); refused {
		return config.Findings{refuse(about, no.Error(), no.Mend)}
	}
	if is := support.FlavorOf(s.variables); is != own.Flavor {
		return config.Findings{refuse(about, fmt.Sprintf("it is %s %s, not %s", is, s.version, own.Flavor),
			"make the cluster's files anew with --flavor "+is)}
	}
	if port := s.variables["port"]; port != strconv.Itoa(own.Port) {
		found = append(found, refuse(about, fmt.Sprintf("it listens on port %s, not %d", port, own.Port),
			"write port: "+port+" below server: in the baton.yaml of every node, or name the socket of the right server"))
	}
	return found
}

// options plans the server's option file, the settings that take effect at once, and a
// restart if some do not.
func (p *plan) options(ctx context.Context, own config.Server, about string) (found config.Findings) {
	wanted := initcmd.ServerOptions(own.Flavor, p.cfg.Self().Address)
	missing := p.found.lacks(wanted)
	var live, restart []string
	for _, o := range missing {
		switch {
		case o.Install != "" && !p.found.empty:
			live = append(live, o.Install)
		case o.Takes == initcmd.AtRestart || o.Install != "":
			restart = append(restart, o.Name)
		case o.Takes == initcmd.AtOnce:
			live = append(live, "SET GLOBAL "+o.Name+" = "+o.Value)
		}
	}

	// While systemd listens for the server, one that is down seems to be up, and whoever
	// connects starts it.
	socketUnits := doctor.SocketUnits(ctx)
	if len(socketUnits) > 0 && (p.found.empty || len(restart) > 0) {
		restart = append(restart, "systemd's socket "+strings.Join(socketUnits, ", "))
	}
	if len(restart) > 0 && !p.found.empty && !p.Restart {
		found = append(found, refuse(about, fmt.Sprintf(
			"it has data, %d clients are connected, and it needs a restart for %s",
			p.found.clients, strings.Join(restart, ", ")),
			"say --restart-server when it suits; clients are cut off for some seconds"))
	}

	if len(restart) > 0 && (len(own.Start) == 0 || len(own.Stop) == 0) {
		found = append(found, refuse(about, "it needs a restart for "+strings.Join(restart, ", ")+", and nothing says how",
			"write server.start and server.stop into the configuration"))
	}
	file, err := optionFile(p.optionDirs[own.Flavor])
	if err != nil {
		return append(found, refuse(about, err.Error(),
			"write these lines into its option file: "+strings.ReplaceAll(string(initcmd.OptionFile(wanted)), "\n", "; ")))
	}
	before, _ := os.ReadFile(file) // there is none before the first time
	if text := initcmd.OptionFile(p.found.lines(wanted, string(before))); !bytes.Equal(before, text) {
		p.add("write the server's options into "+file, func(context.Context) error { return whole.Write(file, text, 0o644) })
	}
	if len(live) > 0 {
		p.add("set what takes effect at once: "+strings.Join(live, "; "),
			func(ctx context.Context) error { return p.unbound(ctx, live...) })
	}
	if len(restart) > 0 {
		p.add("restart the server for "+strings.Join(restart, ", "),
			func(ctx context.Context) error { return p.restart(ctx, own, socketUnits) })
	}
	p.role(own)
	return found
}

// role plans how the server is left until the cluster begins: an empty one and a replica
// read-only, and one that clients write to as it is.
func (p *plan) role(own config.Server) {
	readOnly := "read_only"
	if own.Flavor == config.MySQL {
		readOnly = "super_read_only"
	}
	was := wire.IsReadOnly(p.found.variables[readOnly])
	switch {
	case p.found.empty:
		p.add("empty its binary log, as nobody has put anything into it, and make it read-only",
			p.statements(append(forget(own.Flavor, p.found.version), "SET GLOBAL "+readOnly+" = ON")...))
	case p.found.follows && p.found.replicas == 0 && !was:
		p.add("make it read-only, as it is a replica", p.statements("SET GLOBAL "+readOnly+" = ON"))
	case !was && p.joins != nil: // another server is the primary
		p.add("make it read-only", p.statements("SET GLOBAL "+readOnly+" = ON"))
	case !was && p.restarts():
		p.add("let clients write again until the cluster begins",
			p.statements("SET GLOBAL "+readOnly+" = OFF", "SET GLOBAL read_only = OFF"))
	}
}

// statements is a step that has the administrator run some.
func (p *plan) statements(all ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := p.admin.run(ctx, all...)
		return err
	}
}

func (p *plan) restarts() bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return strings.HasPrefix(s.what, "restart the server") })
}

// forget are the statements by which a server without data begins its history anew.
func forget(flavor, version string) []string {
	switch {
	case flavor == config.MariaDB:
		return []string{"RESET MASTER", "SET GLOBAL gtid_slave_pos = ''"}
	case strings.HasPrefix(version, "8.0.") || strings.HasPrefix(version, "8.1."):
		return []string{"RESET MASTER"}
	}
	return []string{"RESET BINARY LOGS AND GTIDS"}
}

// unbound runs statements that a read-only server would refuse its administrator, too,
// and that no replica is to repeat. They may be run again.
func (p *plan) unbound(ctx context.Context, statements ...string) error {
	for began := time.Now(); ; {
		done := make(chan error, 1)
		go func() { done <- p.unboundOnce(ctx, statements...) }()
		interrupted, err := p.admin.unlock(ctx, done, statements)
		if err == nil || !interrupted || time.Since(began) > lockPatience {
			return err
		}
	}
}

func (p *plan) unboundOnce(ctx context.Context, statements ...string) error {
	before, after := []string{"SET SESSION sql_log_bin = 0"}, []string{}
	if p.found.variables["super_read_only"] != "" {
		rows, err := p.admin.run(ctx, "SELECT @@global.super_read_only")
		if err != nil {
			return err
		}
		if wire.IsOn(rows[0][0]) {
			before = append(before, "SET GLOBAL super_read_only = OFF")
			after = append(after, "SET GLOBAL super_read_only = ON")
		}
	}

	_, err := p.admin.run(ctx, slices.Concat(before, statements)...)
	if len(after) > 0 {
		if _, again := p.admin.run(ctx, after...); err == nil {
			err = again
		}
	}
	return err
}

// restart stops the server, has systemd give up its port, and starts it.
func (p *plan) restart(ctx context.Context, own config.Server, sockets []string) error {
	run := func(words []string) error {
		_, err := command.Command{Args: words, Limit: 10 * time.Minute}.Run(ctx)
		return err
	}
	if len(sockets) > 0 { // it would be started again by whoever connects
		if _, err := p.systemctl(ctx, append([]string{"disable", "--now"}, sockets...)...); err != nil {
			return err
		}
	}

	if err := run(own.Stop); err != nil {
		return err
	}
	if err := run(own.Start); err != nil {
		return fmt.Errorf("%w; see its log, and remove what it does not take from the option file", err)
	}
	deadline := time.Now().Add(time.Minute)
	for {
		_, err := p.admin.run(ctx, "SELECT 1")
		if err == nil || time.Now().After(deadline) || ctx.Err() != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// Where distributions have the server's option files. Ours comes last.
var optionDirs = map[string][]string{
	config.MariaDB: {"/etc/mysql/mariadb.conf.d", "/etc/my.cnf.d", "/etc/mysql/conf.d"},
	config.MySQL:   {"/etc/mysql/mysql.conf.d", "/etc/my.cnf.d", "/etc/mysql/conf.d"},
}

func optionFile(dirs []string) (string, error) {
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return filepath.Join(dir, "zz-baton.cnf"), nil
		}
	}
	return "", fmt.Errorf("none of the directories in which servers have their option files is there (%s)",
		strings.Join(dirs, ", "))
}
