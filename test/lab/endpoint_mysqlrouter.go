package lab

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/baton-db/baton/internal/core/flavor"
)

// Settings of the MySQL Router on the witness host. The agent on that host writes the router's
// destinations and restarts it.

const (
	mysqlRouterName = "mysqlrouter"
	routerSection   = "shop_primary"
	routerPort      = 6446
)

type mysqlRouterEndpoint struct{ *Endpoints }

func (m mysqlRouterEndpoint) endpoint() Endpoint {
	r := Endpoint{
		Name: mysqlRouterName, Help: "a MySQL Router on the witness host, which the agent restarts with new destinations",
		optional: true, needsWitness: true,
		requirements: []requirement{{file: "mysqlrouter", serverFlavor: flavor.MySQL,
			debianPackage: "mysql-router, or run `scripts/setup.sh mysql` to unpack it"}},
		configEntry: func() configSection {
			return configSection{"nodes": []string{witnessName}, "timeout": "10s", "mysqlrouter": configSection{
				"file": m.destinationsFile(), "routing": routerSection, "listen": m.RouterAddress(), "pid_file": m.pidFile(),
				"restart": []string{m.Binary, "lab", "restart", mysqlRouterName, "--dir", m.Dir, "--name", m.Name},
				"user":    appUser, "password_file": m.path("secrets", "app.password")}}
		},
		clientTarget: m.prober.lookupByAddress(m.RouterAddress),
	}

	r.daemons = func() []daemon {
		conf, program := m.path(witnessName, "router.conf"), m.path(witnessName, "mysqlrouter")
		return []daemon{{
			name: "router", host: witnessName, args: []string{program, "--config=" + conf, "--extra-config=" + m.destinationsFile()},
			files: map[string]string{conf: m.baseConfig()},
			prepare: func(context.Context) error {
				return errors.Join(
					// Link the program, because commands that an agent runs lack the environment in
					// which the lab found it.
					IgnoreError(os.ErrExist, os.Symlink(r.programPath("mysqlrouter"), program)),
					writeIfMissing(m.destinationsFile(), destinationsConfig("127.0.0.1:1")),
					// MySQL Router does not start if a killed instance has left its PID file.
					IgnoreError(os.ErrNotExist, os.Remove(m.pidFile())))
			},
			// Check the port without connecting, because servers count aborted handshakes as
			// errors.
			ready: func(ctx context.Context) error { return m.prober.checkListening(ctx, witnessName, routerPort) },
		}}
	}

	r.redirect = func(ctx context.Context, to string) error {
		if err := writeFile(m.destinationsFile(), []byte(destinationsConfig(m.DirectAddress(to))), 0o644); err != nil {
			return err
		}
		return m.Restart(ctx, r)
	}

	return r
}

// RouterAddress returns the address that clients of MySQL Router connect to.
func (l *Layout) RouterAddress() string {
	return fmt.Sprintf("%s:%d", l.address(witnessName), routerPort)
}

// destinationsConfig returns the part of the MySQL Router configuration that the agent writes.
func destinationsConfig(address string) string {
	return fmt.Sprintf("[routing:%s]\nrouting_strategy = first-available\ndestinations = %s\n", routerSection, address)
}

func (m mysqlRouterEndpoint) destinationsFile() string {
	return m.path(witnessName, "router-shop.conf")
}
func (m mysqlRouterEndpoint) pidFile() string { return m.path(witnessName, "router.pid") }

// baseConfig returns the MySQL Router configuration without the destinations. It makes the router
// log to standard error.
func (m mysqlRouterEndpoint) baseConfig() string {
	return fmt.Sprintf(`[DEFAULT]
logging_folder =
runtime_folder = %[1]s
data_folder = %[1]s
pid_file = %[2]s
max_total_connections = 256
[io]
threads = 1
[routing:%[3]s]
bind_address = %[4]s
bind_port = %[5]d
`, m.path(witnessName), m.pidFile(), routerSection, m.address(witnessName), routerPort)
}
