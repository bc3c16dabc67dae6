package lab

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/baton-db/baton/internal/config"
)

// A MySQL Router on the witness's host, whose agent writes its destinations and has it
// restarted.

const (
	mysqlRouterName = "mysqlrouter"
	routerSection   = "shop_primary"
	routerPort      = 6446
)

type mysqlRouter struct{ *Endpoints }

func (m mysqlRouter) endpoint() Endpoint {
	r := Endpoint{
		Name: mysqlRouterName, Help: "a MySQL Router on the witness's host, which is restarted with other destinations",
		apart: true, witness: true,
		needs: []need{{file: "mysqlrouter", beside: config.MySQL,
			pack: "mysql-router, or have scripts/setup.sh mysql unpack one"}},
		entry: func() section {
			return section{"nodes": []string{witnessName}, "timeout": "10s", "mysqlrouter": section{
				"file": m.file(), "routing": routerSection, "listen": m.RouterAddress(), "pid_file": m.pidFile(),
				"restart": []string{m.Binary, "lab", "restart", mysqlRouterName, "--dir", m.Dir, "--name", m.Name},
				"user":    appUser, "password_file": m.path("secrets", "app.password")}}
		},
		leads: m.visitor.at(m.RouterAddress),
	}

	r.daemons = func() []daemon {
		conf, program := m.path(witnessName, "router.conf"), m.path(witnessName, "mysqlrouter")
		return []daemon{{
			name: "router", host: witnessName, args: []string{program, "--config=" + conf, "--extra-config=" + m.file()},
			files: map[string]string{conf: m.config()},
			prepare: func(context.Context) error {
				return errors.Join(
					// An agent's commands do not have the environment in which it was found.
					Unless(os.ErrExist, os.Symlink(r.program("mysqlrouter"), program)),
					writeOnce(m.file(), destinations("127.0.0.1:1")),
					// It does not start where it finds the file of one that was killed.
					Unless(os.ErrNotExist, os.Remove(m.pidFile())))
			},
			// Nobody connects: servers count connections that end in the handshake.
			ready: func(ctx context.Context) error { return m.visitor.listens(ctx, witnessName, routerPort) },
		}}
	}

	r.meddle = func(ctx context.Context, to string) error {
		if err := writeFile(m.file(), []byte(destinations(m.DirectAddress(to))), 0o644); err != nil {
			return err
		}
		return m.Restart(ctx, r)
	}

	return r
}

// RouterAddress is where clients of MySQL Router connect.
func (l *Layout) RouterAddress() string {
	return fmt.Sprintf("%s:%d", l.address(witnessName), routerPort)
}

// destinations is the part of the configuration that the agent writes.
func destinations(address string) string {
	return fmt.Sprintf("[routing:%s]\nrouting_strategy = first-available\ndestinations = %s\n", routerSection, address)
}

func (m mysqlRouter) file() string    { return m.path(witnessName, "router-shop.conf") }
func (m mysqlRouter) pidFile() string { return m.path(witnessName, "router.pid") }

// config is what MySQL Router is told beside the destinations. What it has to say
// comes out of its standard error.
func (m mysqlRouter) config() string {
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
