package preflight

import (
	"context"
	"net/netip"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// tls returns the policy for connections to a node's server. Without server.replication.tls
// it uses what the server offers, because accounts of an adopted cluster may require TLS.
func (s Servers) tls(n config.Node) *dbtls.Client {
	r := s.cfg.ServerOf(s.cfg.Node).Replication
	if !r.TLS {
		return &dbtls.Client{Mode: dbtls.Always(dbtls.Preferred)}
	}
	return &dbtls.Client{Mode: dbtls.Always(dbtls.Required), CA: r.CA, Addresses: []netip.Addr{n.Address}, CheckFirst: true}
}

// certificateProblem says why replicas could not use TLS with this host's server as the
// configuration asks; it is empty if they could, or if that is unknown.
func (s Servers) certificateProblem(ctx context.Context, driver db.Server) string {
	r := s.cfg.ServerOf(s.cfg.Node).Replication
	if !r.TLS {
		return ""
	}
	chain, err := driver.Certificates(ctx)
	if err == nil {
		err = dbtls.Verify(ctx, chain, r.CA, s.cfg.Self().Address)
	}
	if !dbtls.IsError(err) {
		return ""
	}
	return err.Error()
}

// replicationLogin reports what keeps this host's server from replicating from n. If the
// login is refused, it tries again with a client certificate, which the account may require.
func (s Servers) replicationLogin(ctx context.Context, n config.Node, address string) []config.PrivilegeProblem {
	tls := s.tls(n)
	tls.CheckFirst = false // the login as the probe account has just verified the server
	wrong := s.replication(ctx, address, tls)
	if len(wrong) == 0 {
		return nil
	}
	files := s.clientCertificate(ctx)
	if files.Cert == "" {
		return wrong
	}
	tls.Cert, tls.Key = files.Cert, files.Key
	pool, err := openWith("tcp", address, db.Account{User: s.cfg.ServerOf(s.cfg.Node).Replication.User,
		Password: s.passwords.Replication.Reveal()}, nil, tls)
	if err != nil {
		return wrong
	}
	defer pool.Close()
	if pool.PingContext(ctx) != nil {
		return wrong
	}
	return s.replication(ctx, address, tls)
}

// clientCertificate returns the certificate with which this host's server logs in to a
// source: that of its channel or, if it has none, its own. It is zero if that is unknown.
func (s Servers) clientCertificate(ctx context.Context) (files cluster.ChannelTLS) {
	own := s.cfg.ServerOf(s.cfg.Node)
	driver, err := s.open(own, db.Account{User: own.User, Password: s.passwords.Agent.Reveal()})
	if err != nil {
		return files
	}
	defer driver.Close()
	if seen, err := driver.Observe(ctx); err == nil && seen.Server.Replica.TLS.Cert != "" {
		return seen.Server.Replica.TLS
	}
	files, _ = driver.TLSFiles(ctx) // the check of the own server reports that it does not answer
	return files
}
