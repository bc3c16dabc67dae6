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

// Accounts gives this host's server the accounts of all nodes, as they are in the configuration
// now, and removes those that Baton created for addresses that are gone.
func Accounts(ctx context.Context, o Options, gone []netip.Addr) error {
	p := newPlan(o)
	cfg, found := config.Load(o.Config)
	if cfg == nil {
		return found.Err()
	}
	p.cfg = cfg
	own := cfg.ServerOf(cfg.Node)
	passwords, found := cfg.Passwords()
	if err := found.Err(); err != nil {
		return err
	}
	a, err := newAdmin(own.Flavor, own.Socket, o)
	if err != nil {
		return err
	}
	a.hidden = passwords.ValuesToRedact()
	p.admin = a
	if p.found, err = a.identify(ctx); err != nil {
		return err
	}
	accounts, err := p.accounts(ctx, passwords, own, gone)
	if err != nil {
		return err
	}
	for _, user := range []string{own.Replication.User, own.Probe.User} {
		for _, at := range gone {
			if err := p.drop(ctx, accounts.existing, user, at); err != nil {
				return fmt.Errorf("remove the accounts of %v: %w", at, err)
			}
		}
	}
	for _, s := range p.steps {
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.what, err)
		}
	}
	return accounts.found.Errors().Err()
}

// drop removes a user's account for a removed node and ends its sessions, unless that node
// logs in with an account of the operator.
func (p *plan) drop(ctx context.Context, existing []account, user string, at netip.Addr) error {
	g := sqlbase.Grantee{Account: db.Account{User: user}, Host: at.String()}
	if slices.ContainsFunc(loginAccounts(existing, g, p.found.resolvesNames()), func(a account) bool { return !a.managed }) {
		return nil
	}
	if err := p.unbound(ctx, "DROP USER IF EXISTS "+g.String()); err != nil {
		return err
	}
	return p.end(ctx, []netip.Addr{at}, []string{user})
}

// end ends the sessions of accounts that are gone: a server would go on giving its transactions
// to a replica that has connected before.
func (p *plan) end(ctx context.Context, from []netip.Addr, users []string) error {
	rows, err := p.admin.run(ctx, "SELECT id, host FROM information_schema.processlist WHERE user IN ("+sqlbase.QuoteList(users)+")")
	if err != nil {
		return err
	}
	for _, r := range rows {
		at, err := netip.ParseAddrPort(r[1])
		if err != nil {
			at = netip.AddrPortFrom(netip.Addr{}, 0) // a name, or the socket
		}
		if slices.Contains(from, at.Addr().Unmap()) {
			if _, err := p.admin.run(ctx, "KILL "+r[0]); err != nil && !strings.Contains(err.Error(), "1094") { // it has ended
				return err
			}
		}
	}
	return nil
}
