package setup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// SyncAccounts creates or updates the accounts of all currently configured nodes on the local
// server. It also drops the accounts that Baton created for the addresses in removedNodeIPs.
func SyncAccounts(ctx context.Context, o Options, removedNodeIPs []netip.Addr) error {
	p := newPlan(o)
	cfg, found := config.Load(o.Config)
	if cfg == nil {
		return found.Err()
	}
	p.cfg = cfg
	own := cfg.ServerConfigOf(cfg.Node)
	passwords, found := cfg.Passwords()
	if err := found.Err(); err != nil {
		return err
	}
	a, err := p.newAdminClient(own)
	if err != nil {
		return err
	}
	a.secrets = passwords.ValuesToRedact()
	p.admin = a
	if p.serverState, err = a.readVersionAndVariables(ctx); err != nil {
		return err
	}
	accounts, err := p.planAccounts(ctx, passwords, own, removedNodeIPs)
	if err != nil {
		return err
	}
	for _, user := range []string{own.Replication.User, own.Probe.User} {
		for _, at := range removedNodeIPs {
			if err := p.dropNodeAccount(ctx, accounts.existingAccounts, user, at); err != nil {
				return fmt.Errorf("remove the accounts of %v: %w", at, err)
			}
		}
	}
	for _, s := range p.steps {
		if err := s.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.description, err)
		}
	}
	return accounts.findings.Errors().Err()
}

// dropNodeAccount drops a user's account for a removed node and kills its sessions, unless that
// node logs in with an account that the operator created.
func (p *plan) dropNodeAccount(ctx context.Context, existing []account, user string, at netip.Addr) error {
	g := sqlbase.Grantee{Account: db.Account{User: user}, Host: at.String()}
	if slices.ContainsFunc(accountsMatchingLogin(existing, g, p.serverState.resolvesHostNames()), func(a account) bool { return !a.managed }) {
		return nil
	}
	if err := p.runWithoutBinlog(ctx, "DROP USER IF EXISTS "+g.String()); err != nil {
		return err
	}
	return p.killSessions(ctx, []netip.Addr{at}, []string{user})
}

// killSessions kills the sessions of dropped accounts. Otherwise the server would keep sending
// transactions to a replica that is already connected.
func (p *plan) killSessions(ctx context.Context, from []netip.Addr, users []string) error {
	rows, err := p.admin.runSQL(ctx, "SELECT id, host FROM information_schema.processlist WHERE user IN ("+sqlbase.QuoteList(users)+")")
	if err != nil {
		return err
	}
	for _, r := range rows {
		at, err := netip.ParseAddrPort(r[1])
		if err != nil {
			at = netip.AddrPortFrom(netip.Addr{}, 0) // the client has no IP address here, but a host name or the unix socket
		}
		if slices.Contains(from, at.Addr().Unmap()) {
			if _, err := p.admin.runSQL(ctx, "KILL "+r[0]); err != nil && !strings.Contains(err.Error(), "1094") { // error 1094: the session has already ended
				return err
			}
		}
	}
	return nil
}
