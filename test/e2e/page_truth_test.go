//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/test/lab"
)

// labTruth is the state of a lab according to its processes, servers and network. No value comes
// from Baton.
type labTruth struct {
	primary string // the writable node that clients reach through a VIP, or ""
	hosts   map[string]lab.HostState
	sources map[string]string // the source of each replica whose receiver and applier both run
	// answers has the nodes whose web UI responds to the browser's host.
	answers  map[string]bool
	isLocked bool // a backup blocks all writes
}

func observeLab(ctx context.Context, l *lab.Lab) (labTruth, error) {
	truth := labTruth{hosts: map[string]lab.HostState{}, sources: map[string]string{}, answers: map[string]bool{}}
	hosts, err := l.HostStates(ctx)
	if err != nil {
		return truth, err
	}
	faults, err := l.Faults.Active()
	if err != nil {
		return truth, err
	}
	truth.isLocked = slices.ContainsFunc(faults, func(f lab.ActiveFault) bool { return f.Fault == "backup-lock" })
	for _, h := range hosts {
		truth.hosts[h.Host], truth.answers[h.Host] = h, h.Agent == "runs" && isPageReachable(ctx, l, h.Host)
		if h.Server != "runs" {
			continue
		}
		if len(h.Addresses) > 0 && isServingOnVIP(ctx, l, h) {
			truth.primary = h.Host
		}
		if l.Layout.Service != nil {
			continue
		}
		status, err := l.Replication.Status(ctx, h.Host)
		if err == nil && status["Replica_IO_Running"] == "Yes" && status["Replica_SQL_Running"] == "Yes" {
			truth.sources[h.Host] = status["Source_Host"]
		}
	}
	return truth, nil
}

func isPageReachable(ctx context.Context, l *lab.Lab, node string) bool {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, browserHost(l), network, address)
		}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+pageAddress(l, node)+"/health", nil)
	if err != nil {
		return false
	}
	response, err := client.Do(request)
	return err == nil && response.Body.Close() == nil
}

// isServingOnVIP reports whether a client reaches the host's writable server or service through its VIP.
func isServingOnVIP(ctx context.Context, l *lab.Lab, h lab.HostState) bool {
	if l.Layout.Service != nil {
		node, err := l.Service.Identify(ctx, "cl", l.ServiceAddresses()[0])
		return err == nil && node == h.Host
	}
	if !h.Writable {
		return false
	}
	const tooManyConnections = 1040
	node, _, err := l.Prober.IdentifyServer(ctx, "cl", net.JoinHostPort(h.Addresses[0], fmt.Sprint(lab.Port)))
	return node == h.Host || errors.Is(err, &mysql.MySQLError{Number: tooManyConnections})
}

// pageComparison compares the pages of all nodes with the truth.
type pageComparison struct {
	lab   *lab.Lab
	truth labTruth
	pages map[string]pageState
}

func observePages(ctx context.Context, b *remoteBrowser) (c pageComparison, err error) {
	c = pageComparison{lab: b.lab, pages: map[string]pageState{}}
	if c.truth, err = observeLab(ctx, b.lab); err != nil {
		return c, err
	}
	for _, n := range b.lab.Nodes() {
		if c.pages[n], err = b.read(n); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (c pageComparison) hasQuorum(node string) bool {
	return !c.pages[node].Stale && c.pages[node].Quorum == "true"
}

// check returns the false statements of all pages.
func (c pageComparison) check(wantQuorum bool) error {
	var all []error
	if slices.ContainsFunc(c.lab.Nodes(), c.hasQuorum) != wantQuorum {
		all = append(all, fmt.Errorf("the cluster has a quorum: %t, but the pages disagree", wantQuorum))
	}
	for _, n := range c.lab.Nodes() {
		if wrong := c.findFalseStatements(n); len(wrong) > 0 {
			all = append(all, fmt.Errorf("the page of %s: %s\n%+v", n, strings.Join(wrong, "; "), c.pages[n]))
		}
	}
	return errors.Join(all...)
}

// titleByHealth has the beginning of the tab's title for each health state.
var titleByHealth = map[string]string{"healthy": "Healthy", "degraded": "Degraded", "down": "Down", "unknown": "Quorum lost"}

func (c pageComparison) findFalseStatements(node string) (wrong []string) {
	page, truth := c.pages[node], c.truth
	expect := func(isTrue bool, format string, args ...any) {
		if !isTrue {
			wrong = append(wrong, fmt.Sprintf(format, args...))
		}
	}
	expect(page.Stale != truth.answers[node], "it is stale: %t, and its agent responds: %t", page.Stale, truth.answers[node])
	if page.Stale {
		expect(strings.HasPrefix(page.Title, "No connection") && strings.HasSuffix(page.Icon, "icon-stale.svg"), "the tab does not look stale")
		return wrong
	}

	title, isKnown := titleByHealth[page.Health]
	expect(isKnown && strings.HasPrefix(page.Title, title) && strings.Contains(page.Banner, title), "the tab or banner does not say %q", title)
	expect((page.Health == "healthy") == strings.HasSuffix(page.Icon, "icon-healthy.svg"), "the icon does not match the health")
	expect((page.Primary == "") == (page.Health == "down" || page.Health == "unknown"), "the health does not match the primary")
	expect(page.Primary == truth.primary && !truth.isLocked || page.Primary == "" && (!c.hasQuorum(node) || truth.isLocked), "clients reach the primary %q", truth.primary)
	expect(len(page.Cards) == len(c.lab.Nodes()), "it does not show every node")
	if !c.hasQuorum(node) {
		expect(page.Health != "healthy", "it is healthy without a quorum")
		return wrong
	}

	isCurrent := map[string]bool{}
	for _, card := range page.Cards {
		n, host := card.Node, truth.hosts[card.Node]
		isCurrent[n] = card.State != "unreachable"
		isServerDown := host.Server != "" && host.Server != "runs"
		isStopped := host.Server != "" && c.lab.Layout.Service == nil && n != truth.primary && truth.sources[n] == ""
		expect(host.Agent == "runs" || !isCurrent[n], "the agent of %s is %s", n, host.Agent)
		expect(isCurrent[n] || !c.hasQuorum(n), "%s is shown as unreachable, but is part of the quorum", n)
		expect(!isServerDown || card.State == "failed" || !isCurrent[n], "the server of %s is %s", n, host.Server)
		expect(n != truth.primary || card.Role == "primary" || card.Role == "active", "%s is the primary", n)
		if host.Agent != "runs" || isServerDown || isStopped && truth.primary != "" {
			expect(page.Health != "healthy" && card.State != "ok" && page.hasProblemOf(n), "no problem names the failed node %s", n)
		}
	}
	if c.lab.Layout.Service == nil && truth.primary != "" {
		expect(len(page.Edges) == len(c.lab.DataNodes())-1, "it does not have one edge per replica")
	}
	for _, e := range page.Edges {
		source, isShown := truth.sources[e.Edge], e.State == "replicating" || e.State == "lagging"
		expect(isShown == (source != "") || !isShown && !isCurrent[e.Edge], "the running replication source of %s is %q", e.Edge, source)
		if isShown && slices.Contains(c.lab.Nodes(), e.Source) {
			expect(source == c.lab.HostAddress(e.Source), "%s replicates from %s", e.Edge, source)
		}
	}
	for _, r := range page.Routes {
		if net.ParseIP(r.Route) != nil {
			isOnPrimary := slices.Contains(truth.hosts[truth.primary].Addresses, r.Route)
			expect(isOnPrimary && r.Target == truth.primary || !isOnPrimary && r.Target == "", "the VIP %s does not lead to %q", r.Route, r.Target)
		}
	}
	return wrong
}

func (p pageState) hasProblemOf(node string) bool {
	for _, problem := range p.Problems {
		if slices.Contains(strings.Fields(problem.Nodes), node) {
			return true
		}
	}
	return false
}
