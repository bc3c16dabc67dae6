//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// TestWebUI_WorksInRealBrowser opens every view of a running cluster's web UI in Chromium. It operates
// the UI with a mouse, a keyboard and a phone layout, and checks its accessibility.
func TestWebUI_WorksInRealBrowser(t *testing.T) {
	skipUnlessBrowserRun(t)
	l := startLab(t, lab.Options{})
	out, err := browserCommand(testContext(t), l, "page.mjs", "https://"+pageAddress(l, "db1"), addBrowserToken(t, l)).CombinedOutput()
	t.Logf("%s", out)
	noError(t, err)
}

// pageTestLabs are the labs in which TestWebUI_ShowsActualClusterStateDuringEveryFault injects the
// faults.
var pageTestLabs = map[string]lab.Options{
	"database":   {Disks: true},
	"client-net": {ClientNet: true, ExtraConfig: lab.TrackClientGateway(), Servers: 3, Witness: true},
	"sites":      {Servers: 3, Sites: []string{"a", "b", "c"}, RoutedSites: true},
	"service":    {Service: &lab.ServiceOptions{Program: lab.HAProxy}},
}

func pageTestLabOf(f lab.Fault) string {
	switch {
	case f.NeedsService:
		return "service"
	case f.NeedsSites || f.NeedsRoutedSites:
		return "sites"
	case f.NeedsClientNet:
		return "client-net"
	}
	return "database"
}

// TestWebUI_ShowsActualClusterStateDuringEveryFault injects every fault of the lab while the page
// of every node is open, and compares the pages with the real state of the hosts. The pages are
// never reloaded.
func TestWebUI_ShowsActualClusterStateDuringEveryFault(t *testing.T) {
	skipUnlessBrowserRun(t)
	raiseBrowserPriority(t)
	for _, name := range slices.Sorted(maps.Keys(pageTestLabs)) {
		t.Run(name, func(t *testing.T) {
			b := openAllPages(t, startLab(t, pageTestLabs[name]))
			for _, f := range lab.AllFaults() {
				if pageTestLabOf(f) == name {
					t.Run(f.Name, func(t *testing.T) { checkPagesInFault(t, b, f) })
				}
			}
		})
	}
}

// raiseBrowserPriority keeps a fault that saturates the CPUs from starving Chromium, which represents
// a browser on another machine. Chromium starts in its own session, so the kernel may schedule it as
// a group that has its own nice value. Chromium resets the nice values of its processes.
func raiseBrowserPriority(t *testing.T) {
	t.Helper()
	const script = `#!/bin/sh
[ ! -e /proc/self/autogroup ] || echo -10 >/proc/self/autogroup
exec "$WRAPPED_CHROMIUM" "$@"
`
	path := filepath.Join(t.TempDir(), "chromium")
	noError(t, os.WriteFile(path, []byte(script), 0o700))
	t.Setenv("WRAPPED_CHROMIUM", cmp.Or(os.Getenv("CHROMIUM"), "/usr/bin/chromium"))
	t.Setenv("CHROMIUM", path)
}

func checkPagesInFault(t *testing.T, b *remoteBrowser, f lab.Fault) {
	l, ctx := b.lab, testContext(t)
	if f.Cgroup != "" {
		faultOrSkip(t, l, f.Name) // any other fault that does not apply to its lab fails the test
	}
	before := waitForTruePages(t, b, true, hasRecovered).truth.primary
	target, err := l.Faults.DefaultTarget(ctx, f)
	noError(t, err)
	defer healAndCheckPages(t, b)
	noError(t, l.Faults.Inject(ctx, f, target))

	keepsQuorum := f.Name != "store-loss" && f.Name != "agents-apart"
	waitForTruePages(t, b, keepsQuorum, func(c pageComparison) error {
		if now := c.truth.primary; f.MovesPrimary && (now == "" || now == before) || f.BlocksWrites && !keepsQuorum && now != "" {
			return fmt.Errorf("the fault has not taken effect: the primary is %q", now)
		}
		return nil
	})
}

func TestWebUI_ShowsActualClusterStateDuringCombinedFailures(t *testing.T) {
	skipUnlessBrowserRun(t)
	l, ctx := startLab(t, lab.Options{}), testContext(t)
	token, b := addBrowserToken(t, l), openAllPages(t, l)
	start := func(t *testing.T) (primary string, replicas []string) {
		primary = waitForTruePages(t, b, true, hasRecovered).truth.primary
		return primary, slices.DeleteFunc(l.DataNodes(), func(n string) bool { return n == primary })
	}
	power := faultOrSkip(t, l, "power")
	powerOff := func(t *testing.T, node string) { noError(t, l.Faults.Inject(ctx, power, node)) }

	t.Run("both replicas broken", func(t *testing.T) {
		primary, replicas := start(t)
		onReplicas := func(statement string) {
			for _, n := range replicas {
				noError(t, l.Servers.Exec(ctx, n, "SET sql_log_bin=0", statement, "SET sql_log_bin=1", "START SLAVE"))
			}
		}
		const insert = "INSERT INTO app.conflict VALUES (1)"
		noError(t, l.Servers.Exec(ctx, primary, "CREATE TABLE app.conflict (id INT PRIMARY KEY)"))
		waitForCondition(t, "the replicas have the table", l.Replication.Check)
		noError(t, l.WaitForAutomaticVerification(testContext(t)))
		onReplicas(insert)
		noError(t, l.Servers.Exec(ctx, primary, insert))
		waitForTruePages(t, b, true, func(c pageComparison) error {
			if edges := c.pages[primary].Edges; len(edges) != 2 || edges[0].State != "broken" || edges[1].State != "broken" {
				return fmt.Errorf("the edges are %+v", edges)
			}
			return nil
		})
		b.do(t, "checkAccessibility", primary, "")
		onReplicas("DELETE FROM app.conflict")
		healAndCheckPages(t, b)
	})

	t.Run("pause with a dead primary", func(t *testing.T) {
		primary, replicas := start(t)
		survivor := replicas[0]
		_, err := b.open(survivor, token)
		noError(t, err)
		mustRunBaton(t, l, survivor, "pause", "--why", "test")
		powerOff(t, primary)
		waitForTruePages(t, b, true, func(c pageComparison) error {
			return c.pages[survivor].checkBanner("Down", "Primary "+primary+" has been unreachable", "Automatic failover is paused", "Fail over to db")
		})
		b.do(t, "checkAccessibility", survivor, "")
		b.do(t, "checkAccessibility", primary, "")
		b.do(t, "click", survivor, "[data-action=failover][data-target]")
		var dialog string
		noError(t, b.call(browserRequest{Op: "text", Page: survivor, Selector: "dialog[open]"}, &dialog))
		if strings.Contains(dialog, "quorum") || !strings.Contains(dialog, "No acknowledged write would be lost") {
			t.Errorf("the failover dialog says:\n%s", dialog)
		}
		b.do(t, "click", survivor, "[data-confirm]")
		waitForTruePages(t, b, true, func(c pageComparison) error { return c.pages[survivor].checkBanner("Degraded", "Primary: db") })
		mustRunBaton(t, l, survivor, "resume")
		healAndCheckPages(t, b)
	})

	t.Run("loss of quorum", func(t *testing.T) {
		primary, replicas := start(t)
		survivor := replicas[1]
		powerOff(t, replicas[0])
		waitForTruePages(t, b, true, func(c pageComparison) error {
			return c.pages[survivor].checkBanner("Degraded", "No automatic failover is possible: another host failure loses quorum")
		})
		_, err := b.open(survivor, token) // the agent may not have preloaded the token yet
		noError(t, err)
		powerOff(t, primary)
		waitForTruePages(t, b, false, func(c pageComparison) error { return c.pages[survivor].checkBanner("Quorum lost") })

		b.do(t, "close", survivor, "")
		_, err = b.open(survivor, token)
		noError(t, err)
		waitForTruePages(t, b, false, func(c pageComparison) error {
			if user := c.pages[survivor].User; !strings.Contains(strings.ToLower(user), "viewer") {
				return fmt.Errorf("an administrator who logs in without a quorum is %q", user)
			}
			return nil
		})
		b.do(t, "checkAccessibility", survivor, "")
		healAndCheckPages(t, b)
	})
}

func (p pageState) checkBanner(texts ...string) error {
	for _, text := range texts {
		if !strings.Contains(p.Banner, text) {
			return fmt.Errorf("the banner lacks %q: %s", text, p.Banner)
		}
	}
	return nil
}

func openAllPages(t *testing.T, l *lab.Lab) *remoteBrowser {
	t.Helper()
	b := startBrowser(t, l)
	for _, n := range l.Nodes() {
		_, err := b.open(n, "")
		noError(t, err)
	}
	return b
}

// waitForTruePages waits until the state that isReached tests for is reached and no page makes a false
// statement.
func waitForTruePages(t *testing.T, b *remoteBrowser, wantQuorum bool, isReached func(pageComparison) error) (c pageComparison) {
	t.Helper()
	var last error // the deadline may interrupt the final attempt, whose error then says nothing
	defer func() {
		if last != nil {
			t.Logf("the last complete comparison: %v", last)
		}
	}()
	waitForCondition(t, "the pages show the truth", func(ctx context.Context) (err error) {
		if c, err = observePages(ctx, b); err != nil || ctx.Err() != nil {
			return fmt.Errorf("observe the lab: %w", cmp.Or(err, ctx.Err()))
		}
		last = errors.Join(isReached(c), c.check(wantQuorum))
		return last
	})
	return c
}

// hasRecovered returns an error unless all pages show a cluster without a failed node. Warnings may
// remain, such as that about a late lease renewal.
func hasRecovered(c pageComparison) error {
	for n, page := range c.pages {
		if !c.hasQuorum(n) || page.Primary == "" || page.Health != "healthy" && len(page.Problems) == 0 {
			return fmt.Errorf("the page of %s shows %+v", n, page)
		}
		for _, card := range page.Cards {
			if card.State != "ok" && card.State != "warning" {
				return fmt.Errorf("the page of %s shows %s as %s", n, card.Node, card.State)
			}
		}
	}
	return nil
}

func healAndCheckPages(t *testing.T, b *remoteBrowser) {
	t.Helper()
	_, err := b.lab.Faults.Heal(testContext(t))
	noError(t, err)
	noError(t, b.lab.RestoreSteadyState(testContext(t)))
	waitForTruePages(t, b, true, hasRecovered)
}

// TestWebUI_BenchmarkResponseTimes prints how fast the web UI is. `make bench-web` runs it.
func TestWebUI_BenchmarkResponseTimes(t *testing.T) {
	if os.Getenv("BATON_BROWSER") != "bench" {
		t.Skip("run `make bench-web` for this benchmark")
	}
	const runs = 9
	l, ctx := startLab(t, lab.Options{}), testContext(t)
	b := openAllPages(t, l)
	report := func(what string, measure func(run int) float64) {
		var all []float64
		for run := range runs {
			all = append(all, measure(run))
		}
		slices.Sort(all)
		t.Logf("%s: median %.0f, worst %.0f, of %d runs", what, all[runs/2], all[runs-1], runs)
	}
	// timeUntil returns the milliseconds from the start of an action until a selector matches.
	timeUntil := func(node, selector string, action func()) float64 {
		b.do(t, "watch", node, selector)
		began := time.Now().UnixMilli()
		action()
		var matchedAt int64
		noError(t, b.call(browserRequest{Op: "matchedAt", Page: node}, &matchedAt))
		return float64(matchedAt - began)
	}
	loadUncached := func(path string) (load pageLoad) {
		noError(t, b.call(browserRequest{Op: "openUncached", Page: "db2", URL: "https://" + pageAddress(l, "db2") + path}, &load))
		return load
	}
	// /health has one line of text, so it shows the browser's own share of the time.
	for _, path := range []string{"/health", "/"} {
		report(path+" in a new browser process (ms)", func(int) float64 {
			b.do(t, "close", "db2", "")
			return loadUncached(path).Millis
		})
		report(path+" with an empty cache (ms)", func(int) float64 { return loadUncached(path).Millis })
	}
	report("/ with an empty cache (bytes)", func(int) float64 { return loadUncached("/").Bytes })

	c := api.NewClient(l.ControlSocket("db1"))
	defer c.Close()
	report("from a request on db1 to the screen of db2 (ms)", func(int) float64 {
		defer mustRunBaton(t, l, "db1", "resume")
		waitForTruePages(t, b, true, func(c pageComparison) error { return c.pages["db2"].checkBanner("Failover: Ready") })
		return timeUntil("db2", "[data-problem=paused]", func() {
			_, err := c.SubmitRequest(ctx, api.OperationRequest{Kind: cluster.RequestPause})
			noError(t, err)
		})
	})
	power := faultOrSkip(t, l, "power")
	report("from a power loss until the host's page is grey (ms)", func(int) float64 {
		defer healAndCheckPages(t, b)
		return timeUntil("db3", "html[data-stale]", func() { noError(t, l.Faults.Inject(ctx, power, "db3")) })
	})
}
