package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/runcmd"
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
	a.hidden = passwords.ValuesToRedact()
	s, err := a.identify(ctx)
	if err != nil {
		return config.Findings{unreachableServer(about, a, err)}
	}
	if f := unfit(about, own, s); len(f) > 0 {
		return f
	}
	driver, err := drivers.ForFlavor(own.Flavor)
	if err != nil {
		return config.Findings{refuse(about, err.Error(), "correct server.flavor")}
	}

	acts := p.cfg.Mode != cluster.ModeObserve // observe mode changes no setting
	changes := acts && len(s.lacks(generate.ServerOptions(own.Flavor, p.cfg.Self().Address))) > 0
	found = a.checkAdministrator(ctx, about, own.Flavor, driver.Privileges, changes)
	failed := func(err error) config.Findings {
		if len(found) > 0 {
			return found // the missing privileges are the cause
		}
		return config.Findings{unreachableServer(about, a, err)}
	}
	if s, err = a.look(ctx, s, own.Flavor, userNames(own)); err != nil {
		return failed(err)
	}
	// The history of a cluster that has begun is data, except on a host that joins and gets a copy.
	s.empty = s.empty && (!s.begun || p.joins != nil)
	p.admin, p.found = a, s

	// The accounts come first: a password rule that cannot be checked beforehand stops setup
	// before the server's settings have changed.
	accounts, err := p.accounts(ctx, passwords, own, nil)
	if err == nil {
		err = accounts.checkPolicy(ctx, a, s)
	}
	if err != nil {
		return failed(err)
	}
	found = append(found, accounts.found...)
	if acts {
		found = append(found, p.options(ctx, own, about)...)
	}
	return found
}

// unfit refuses a server that no setting makes fit.
func unfit(about string, own config.Server, s server) (found config.Findings) {
	if no, refused := errors.AsType[*flavor.Error](flavor.CheckSupported(s.variables)); refused {
		return config.Findings{refuse(about, no.Error(), no.Remedy)}
	}
	if is := flavor.FlavorOf(s.variables); is != own.Flavor {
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
	wanted := generate.ServerOptions(own.Flavor, p.cfg.Self().Address)
	missing := p.found.lacks(wanted)
	var live, restart []string
	replace, oldPlugins := config.ReplaceOldSemiSync(own.Flavor, p.found.variables)
	if oldPlugins {
		found = append(found, refuse(about, "its old semi-synchronous plugins exclude the ones that Baton needs", replace))
	}
	for _, o := range missing {
		plugin := filepath.Join(p.found.variables["plugin_dir"], o.Value)
		if _, err := os.Stat(plugin); o.Install != "" && errors.Is(err, fs.ErrNotExist) {
			found = append(found, refuse(about, "it lacks the plugin "+plugin, "install the server's plugins, or correct plugin_dir"))
		}
		switch {
		case o.Install != "" && !p.found.empty:
			live = append(live, o.Install)
		case o.TakesEffect == generate.AfterRestart || o.Install != "":
			restart = append(restart, o.Name)
		case o.TakesEffect == generate.Immediately:
			live = append(live, "SET GLOBAL "+o.Name+" = "+o.Value)
		}
	}

	// While systemd listens for the server, one that is down seems to be up, and whoever
	// connects starts it.
	socketUnits := preflight.ActiveSocketUnits(ctx)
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
	found = append(found, p.optionFile(own, wanted, about)...)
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
	readOnly := readOnlyVariable(own.Flavor)
	was := sqlbase.IsReadOnly(p.found.variables[readOnly])
	switch {
	case p.found.empty:
		p.add("empty its binary log, as nobody has put anything into it, and make it read-only",
			func(ctx context.Context) error { return p.resetEmpty(ctx, own) })
	case p.found.follows && p.found.replicas == 0 && !was:
		p.add("make it read-only, as it is a replica", p.statements("SET GLOBAL "+readOnly+" = ON"))
	case !was && p.joins != nil: // another server is the primary
		p.add("make it read-only", p.statements("SET GLOBAL "+readOnly+" = ON"))
	case !was && p.restarts() && !(p.found.begun && p.agentRuns): // in a running cluster the agent decides
		p.add("let clients write again until the cluster begins",
			p.statements("SET GLOBAL "+readOnly+" = OFF", "SET GLOBAL read_only = OFF"))
	}
}

// resetEmpty resets the binary log of a server without data. A client may have written since
// the plan was made, so the server is examined again once it is read-only.
func (p *plan) resetEmpty(ctx context.Context, own config.Server) error {
	if _, err := p.admin.run(ctx, "SET GLOBAL "+readOnlyVariable(own.Flavor)+" = ON"); err != nil {
		return err
	}
	now, err := p.admin.look(ctx, p.found, own.Flavor, userNames(own))
	if err != nil {
		return err
	}
	if !now.empty || now.begun && p.joins == nil {
		return errors.New("the server is not empty any more, so its binary log was kept. It is read-only now: run the command again")
	}
	_, err = p.admin.run(ctx, forget(own.Flavor, p.found.version)...)
	return err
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
		if sqlbase.IsOn(rows[0][0]) {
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
		_, err := runcmd.Command{Args: words, Limit: 10 * time.Minute}.Run(ctx)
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
