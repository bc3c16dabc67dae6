package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// An address that keepalived moves, by VRRP, to the host of which Baton says that it is
// the primary's (`baton check primary`).

const vrrpAddress = "10.77.0.60"

func (e *Endpoints) keepalived() Endpoint {
	r := Endpoint{
		Name: "keepalived", Help: "an address that keepalived moves by what Baton answers its check",
		needs: []need{{file: "keepalived", pack: "keepalived"}},
		leads: e.visitor.at(func() string { return fmt.Sprintf("%s:%d", vrrpAddress, Port) }),
	}

	r.daemons = func() []daemon {
		var daemons []daemon
		for _, n := range e.DataNodes() {
			file := e.path(n, "vrrp.conf")
			pids := []string{e.path(n, "endpoint-keepalived.pid"), e.path(n, "endpoint-vrrp.pid")}
			daemons = append(daemons, daemon{
				name: "keepalived", host: n,
				args: []string{r.program("keepalived"), "--dont-fork", "--log-console", "--log-detail", "--vrrp",
					"--use-file=" + file, "--pid=" + pids[0], "--vrrp_pid=" + pids[1]},
				prepare: func(ctx context.Context) error {
					for _, f := range pids { // it takes any process that has the number in an old one for itself
						if err := Unless(os.ErrNotExist, os.Remove(f)); err != nil {
							return fmt.Errorf("remove a stale pid file: %w", err)
						}
					}
					text, err := exec.CommandContext(ctx, e.Binary, "config", "keepalived", "--config", e.ConfigFile(n),
						"--address", vrrpAddress+"/24", "--interface", "eth0", "--router-id", "60").Output()
					if err != nil {
						return fmt.Errorf("have keepalived's configuration written: %w", err)
					}
					return writeFile(file, text, 0o600)
				},
			})
		}
		return daemons
	}

	return r
}
