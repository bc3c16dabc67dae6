package preflight

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
)

// checkStore looks at an etcd that somebody else runs.
func checkStore(ctx context.Context, cfg *config.Config) config.Findings {
	if !cfg.Store.External() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	what, mend := "", "have it forget what is old: start its members with --auto-compaction-mode=periodic --auto-compaction-retention=1h"
	fills, err := fillsUp(ctx, cfg)
	switch {
	case err != nil:
		what, mend = fmt.Sprintf("the store cannot be asked: %v", err),
			"see that it runs, and that store.tls and store.user are right"
	case fills != "":
		what = fills + "; once it is full no failover is possible"
	default:
		return nil
	}
	return config.Findings{{File: cfg.File, Key: "store.endpoints", Problem: what, Remedy: mend, Severity: config.Warning}}
}

func fillsUp(ctx context.Context, cfg *config.Config) (string, error) {
	passwords, _ := cfg.Passwords() // what is wrong with the files is said by Config.CheckFiles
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
	return store.NewCompactor(etcd).CheckGrowth(ctx)
}
