package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab/disk"
)

// Check says what this machine lacks for a lab, all at once, each with its
// mend.
func Check(o Options) error {
	if o.Flavor == "" {
		o.Flavor = config.MariaDB
	}
	var lacks []error
	if os.Geteuid() != 0 {
		lacks = append(lacks, errors.New("a lab makes network namespaces: run it as root"))
	}
	needs := []need{{file: "ip", pack: "iproute2"}, {file: "nft", pack: "nftables"}}
	if server, _, err := serverbin.Find(o.Flavor); err != nil {
		lacks = append(lacks, err)
	} else if o.Flavor == config.MariaDB {
		needs = append(needs, need{file: serverbin.ToolPath(server, "mariadb-install-db"), pack: "mariadb-server"})
	}

	if o.Manager == ByKeepalived {
		needs = append(needs, need{file: "keepalived", pack: "keepalived"})
	}
	if o.Store == StoreExternal {
		needs = append(needs, need{file: "etcd", pack: "etcd-server"})
	}
	endpoints, err := endpointsOf(AllEndpoints(), o.Endpoints)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	for _, r := range endpoints {
		lacks = append(lacks, r.lacks()...)
	}
	if o.Disks {
		if err := disk.Check(); err != nil {
			lacks = append(lacks, err)
		}
	}

	for _, n := range needs {
		if _, err := exec.LookPath(n.file); err != nil {
			lacks = append(lacks, fmt.Errorf("no program %s: install the package %s", n.file, n.pack))
		}
	}

	if o.Manager == ByBaton || o.Manager == "" {
		if _, err := os.Stat(o.Binary); err != nil {
			lacks = append(lacks, fmt.Errorf("no baton binary: %w; `make build` makes one", err))
		}
	}

	return errors.Join(lacks...)
}
