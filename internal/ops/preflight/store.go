package preflight

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
)

// checkStore checks that an external etcd is reachable and is not filling up.
func checkStore(ctx context.Context, cfg *config.Config) config.Findings {
	if !cfg.Store.IsExternal() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, serverCheckTimeout)
	defer cancel()
	problem, remedy := "", "enable compaction: start its members with --auto-compaction-mode=periodic --auto-compaction-retention=1h"
	growth, err := checkStoreGrowth(ctx, cfg)
	switch {
	case err != nil:
		problem, remedy = fmt.Sprintf("cannot query the store: %v", err),
			"make sure that it is running, and that store.tls and store.user are correct"
	case growth != "":
		problem = growth + "; once it is full no failover is possible"
	default:
		return nil
	}
	return config.Findings{{File: cfg.File, Key: "store.endpoints", Problem: problem, Remedy: remedy, Severity: config.Warning}}
}

func checkStoreGrowth(ctx context.Context, cfg *config.Config) (string, error) {
	passwords, _ := cfg.Passwords() // Config.CheckFiles reports problems with the password files
	o := store.DialOptions{Endpoints: cfg.Store.Endpoints, User: cfg.Store.User, Password: passwords.Store.Reveal()}
	if t := cfg.Store.TLS; t != (config.TLS{}) {
		var err error
		if o.TLS, err = pki.Files(t).ClientTLS(); err != nil {
			return "", err
		}
	}
	etcd, err := store.Dial(o)
	if err != nil {
		return "", err
	}
	defer etcd.Close()
	return store.NewCompactor(etcd).CheckEtcdSize(ctx)
}
