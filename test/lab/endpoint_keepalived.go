package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// vrrpAddress is a VIP that keepalived moves with VRRP to the host where `baton check primary`
// succeeds.

const vrrpAddress = "10.77.0.60"

func (e *Endpoints) keepalivedEndpoint() Endpoint {
	r := Endpoint{
		Name: "keepalived", Help: "a VIP that keepalived moves based on Baton's health check",
		requirements: []requirement{{file: "keepalived", debianPackage: "keepalived"}},
		clientTarget: e.prober.lookupByAddress(func() string { return fmt.Sprintf("%s:%d", vrrpAddress, Port) }),
	}

	r.daemons = func() []daemon {
		var daemons []daemon
		for _, n := range e.DataNodes() {
			file := e.path(n, "vrrp.conf")
			pids := []string{e.path(n, "endpoint-keepalived.pid"), e.path(n, "endpoint-vrrp.pid")}
			daemons = append(daemons, daemon{
				name: "keepalived", host: n,
				args: []string{r.programPath("keepalived"), "--dont-fork", "--log-console", "--log-detail", "--vrrp",
					"--use-file=" + file, "--pid=" + pids[0], "--vrrp_pid=" + pids[1]},
				prepare: func(ctx context.Context) error {
					for _, f := range pids { // keepalived mistakes any process with the PID in a stale file for itself
						if err := IgnoreError(os.ErrNotExist, os.Remove(f)); err != nil {
							return fmt.Errorf("remove a stale pid file: %w", err)
						}
					}
					text, err := exec.CommandContext(ctx, e.Binary, "config", "keepalived", "--config", e.ConfigFile(n),
						"--address", vrrpAddress+"/24", "--interface", "eth0", "--router-id", "60").Output()
					if err != nil {
						return fmt.Errorf("generate the keepalived configuration: %w", err)
					}
					return writeFile(file, text, 0o600)
				},
			})
		}
		return daemons
	}

	return r
}
