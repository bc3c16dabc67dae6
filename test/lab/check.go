package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab/disk"
)

// namespacePrograms lists the programs with which the lab creates its hosts.
var namespacePrograms = []requirement{{file: "ip", debianPackage: "iproute2"}, {file: "nft", debianPackage: "nftables"}}

// checkPrograms returns an error for each program that is not in PATH.
func checkPrograms(needs ...requirement) (missing error) {
	for _, n := range needs {
		if _, err := exec.LookPath(n.file); err != nil {
			missing = errors.Join(missing, fmt.Errorf("program %s not found: install the package %s", n.file, n.debianPackage))
		}
	}
	return missing
}

// CheckRequirements checks that this machine can run a lab. The error lists every missing
// requirement and how to fix it.
func CheckRequirements(o Options) error {
	if o.Flavor == "" {
		o.Flavor = flavor.MariaDB
	}
	var missing []error
	if os.Geteuid() != 0 && o.Isolation == "" { // a demo has tried its mode
		missing = append(missing, errors.New("a lab creates network namespaces: run this command as root, or run `baton lab demo`"))
	}
	var needs []requirement
	if o.Isolation != Loopback {
		needs = append(needs, namespacePrograms...)
	}
	if o.Service != nil {
		needs = append(needs, requirement{file: o.Service.Program, debianPackage: o.Service.Program})
	} else if server, _, err := o.findServer(); err != nil {
		missing = append(missing, err)
	} else if o.Flavor == flavor.MariaDB {
		if _, err := exec.LookPath(serverbin.ToolPath(server, "mariadb-install-db")); err != nil {
			missing = append(missing, fmt.Errorf("program mariadb-install-db not found: run `make demo`, or set %s to a server that has it in the same directory",
				serverbin.MariaDBEnvVar))
		}
	}

	if o.Manager == ManagerKeepalived {
		needs = append(needs, requirement{file: "keepalived", debianPackage: "keepalived"})
	}
	if o.Store == StoreExternal {
		needs = append(needs, requirement{file: "etcd", debianPackage: "etcd-server"})
	}
	endpoints, err := selectEndpoints(AllEndpoints(), o.Endpoints)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	for _, r := range endpoints {
		missing = append(missing, r.missingRequirements()...)
	}
	if o.Disks {
		if err := disk.CheckRequirements(); err != nil {
			missing = append(missing, err)
		}
	}

	missing = append(missing, checkPrograms(needs...))

	if o.Manager == ManagerBaton || o.Manager == "" {
		if _, err := os.Stat(o.Binary); err != nil {
			missing = append(missing, fmt.Errorf("baton binary not found: %w; build it with `make build`", err))
		}
	}

	return errors.Join(missing...)
}
