package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/test/lab/network"
)

// A siteTarget is the target of a fault that affects a site.
type siteTarget struct {
	site  string
	peers []string // the sites at the other end of the affected links
}

// parseSiteTarget parses SITE, which stands for the links to all other sites, or SITE:SITE, which
// stands for one link. A node stands for its site.
func (l *Layout) parseSiteTarget(text string) (siteTarget, error) {
	var sites []string
	for _, name := range strings.SplitN(text, ":", 2) {
		if site := l.SiteOf(name); site != "" {
			name = site
		}
		if !slices.Contains(l.SiteNames(), name) {
			return siteTarget{}, fmt.Errorf("unknown site or node %q; the sites are %s", name, strings.Join(l.SiteNames(), ", "))
		}
		sites = append(sites, name)
	}
	switch {
	case len(sites) == 1:
		return siteTarget{sites[0], slices.DeleteFunc(l.SiteNames(), func(s string) bool { return s == sites[0] })}, nil
	case sites[0] == sites[1]:
		return siteTarget{}, fmt.Errorf("both ends of the link %s are in site %s; name two different sites", text, sites[0])
	}
	return siteTarget{sites[0], sites[1:]}, nil
}

// validateSiteTarget returns an error unless the target suits a fault that affects a site.
func (l *Layout) validateSiteTarget(f Fault, target string) error {
	if !f.AcceptsLink && strings.Contains(target, ":") {
		return fmt.Errorf("cannot inject %s: %s is a link; name one site", f.Name, target)
	}
	if _, err := l.parseSiteTarget(target); err != nil {
		return fmt.Errorf("cannot inject %s: %w", f.Name, err)
	}
	return nil
}

// mustMovePrimary reports whether injecting the fault on the target must result in a new primary.
func (l *Layout) mustMovePrimary(f Fault, target, primary string) bool {
	if !f.MovesPrimary || !f.NeedsSites {
		return f.MovesPrimary && target == primary
	}
	t, err := l.parseSiteTarget(target)
	// The other sites take over only if the fault cuts off all of them and they are a majority.
	return err == nil && t.site == l.SiteOf(primary) && len(t.peers) == len(l.SiteNames())-1 &&
		2*len(l.NodesInSite(t.site)) < len(l.Nodes())
}

// onSite returns an action that calls do with the site that the target names.
func (fs *Faults) onSite(do func(ctx context.Context, site string) error) hostAction {
	return func(ctx context.Context, target string) error {
		t, err := fs.parseSiteTarget(target)
		if err != nil {
			return err
		}
		return do(ctx, t.site)
	}
}

// A linkLoss selects the packets that a fault of the links between sites drops.
type linkLoss struct {
	in, out bool // directions, seen from the target site
	outside bool // also the link to the hosts outside all sites
}

// siteLinkFault returns a fault that silently drops packets between sites. Each fault and target has
// its own rules, so that they can be combined and healed separately.
func (fs *Faults) siteLinkFault(name, help string, loss linkLoss) Fault {
	rulesName := func(target string) string { return fmt.Sprintf("%s-%x", name, target) }
	return Fault{
		Name: name, Help: help, MovesPrimary: true, NeedsSites: true, NeedsRoutedSites: true, AcceptsLink: !loss.outside,
		inject: func(ctx context.Context, target string) error {
			t, err := fs.parseSiteTarget(target)
			if err != nil {
				return err
			}
			if loss.outside {
				t.peers = append(t.peers, "")
			}
			var rules network.DropRules
			for _, peer := range t.peers {
				here, there := fs.networkOfSite(t.site), fs.networkOfSite(peer)
				if loss.in {
					rules = rules.And(network.DropRouted(there, here))
				}
				if loss.out {
					rules = rules.And(network.DropRouted(here, there))
				}
			}
			return fs.net.StartDropping(ctx, rulesName(target), rules)
		},
		heal: func(ctx context.Context, target string) error { return fs.net.StopDropping(ctx, rulesName(target)) },
	}
}
