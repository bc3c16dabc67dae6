package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet/fleettest"
	"github.com/baton-db/baton/internal/fleet/operation"
)

// runFleetOperation runs a fleet command, and returns its exit code and both output streams.
func runFleetOperation(ctx context.Context, f *fleettest.Fleet, args ...string) (code exitCode, out, errOut string) {
	var stdout, stderr strings.Builder
	e := &Env{Out: &stdout, Err: &stderr, wiring: testWiring()}
	args = append([]string{"fleet", "--fleet", f.WriteFile(), "--agent-timeout", "1m"}, args...)
	return exitCode(executeCommand(ctx, newRootCommand(e), args, e)), stdout.String(), stderr.String()
}

// assertContainsAll checks that a text has all parts, regardless of the alignment of its columns.
func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func assertNoRequests(t *testing.T, clusters ...*fleettest.Cluster) {
	t.Helper()
	for _, c := range clusters {
		if requests := c.SubmittedRequests(); len(requests) > 0 {
			t.Errorf("%s got the requests %+v", c.Entry.Name, requests)
		}
	}
}

func TestFleetOperations_RejectInvalidFlagsWithoutChanges(t *testing.T) {
	f := fleettest.New(t)
	f.Add("shop", apitest.HealthyCluster())
	for _, tt := range []struct{ args, want []string }{
		{[]string{"evacuate", "--parallel", "0", "--pause", "-1s", "--timeout", "0"}, []string{"--site NAME", "--parallel", "--pause", "--timeout"}},
		{[]string{"return", "--site", "a", "--host", "10.77.0.11"}, []string{"either a site"}},
		{[]string{"evacuate", "--site", "typo", "--yes"}, []string{"no cluster matches"}},
		{[]string{"evacuate", "--host", "10.77.0.13", "--skip", "shpo", "--yes"}, []string{"--skip: the fleet has no cluster shpo"}},
		{[]string{"evacuate", "--host", "10.77.0.13", "--canary", "shpo", "--yes"}, []string{"--canary: shpo"}},
		{[]string{"evacuate", "--host", "10.77.0.13"}, []string{"add --yes"}},
		{[]string{"evacuate", "--host", "10.77.0.13", "-o", "json"}, []string{"add --yes or --dry-run"}},
		{[]string{"roll", "--until-version", "", "--not-restarted-since", "2999-01-01"}, []string{"--run: the command is missing", "--until-version", "in the future"}},
		{[]string{"roll", "--run", "ssh {adress}", "--not-restarted-since", ""}, []string{"unknown placeholder {adress}", "is not a time"}},
		{[]string{"roll", "--run", "ssh {address} 'reboot"}, []string{"the shell rejects the command"}},
		{[]string{"history", "--since", "yesterday"}, []string{"--since"}},
	} {
		code, _, errOut := runFleetOperation(t.Context(), f, tt.args...)
		if code != exitUsage {
			t.Errorf("%q: exit code %d: %s", tt.args, code, errOut)
		}
		assertContainsAll(t, errOut, tt.want...)
	}
	assertNoRequests(t, f.Clusters...)
}

func TestFleetEvacuate_ChangesNothingUnlessProblemClustersAreSkipped(t *testing.T) {
	f := fleettest.New(t)
	busy := apitest.HealthyCluster()
	busy.Record = busy.Record.WithMaintenance(cluster.Maintenance{Node: "w1", By: "ann", Why: "new\tdisk\x1b[2J"})
	orders, search, shop := f.Add("orders", apitest.WithDecisionInput(busy)), f.Add("search", apitest.HealthyCluster()), f.Add("shop", apitest.HealthyCluster())
	search.Entry.CA = shop.Entry.CA
	args := []string{"evacuate", "--host", "10.77.0.13", "--yes", "--pause", "0s"}

	code, out, errOut := runFleetOperation(t.Context(), f, args...)
	assertContainsAll(t, out, "orders refused db1 - db3 no w1 was put in maintenance by ann: new disk [2J, and it would not survive",
		"search unreachable", "shop planned db1 - db3 yes 3 of 4 nodes remain, with replica db2")
	assertContainsAll(t, errOut, "nothing was changed: refused: orders; unreachable: search")
	assertNoRequests(t, f.Clusters...)
	if code != exitRefused {
		t.Errorf("exit code %d", code)
	}

	code, out, _ = runFleetOperation(t.Context(), f, append(args, "--skip", "orders", "--skip-refused", "-o", "json")...)
	var report fleetOperationReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || code != exitUnreachable || !report.Executed || !slices.Equal(report.Skipped, []string{"orders"}) ||
		!slices.ContainsFunc(report.Clusters, func(r operation.Result) bool { return r.Cluster == "shop" && r.State == operation.StateDone }) {
		t.Errorf("exit code %d, %v: %s", code, err, out)
	}
	assertNoRequests(t, orders, search)

	code, out, _ = runFleetOperation(t.Context(), f, "return", "--host", "10.77.0.13", "--cluster", "shop", "--yes", "--pause", "0s")
	if assertContainsAll(t, out, "shop done db1 - -", "outages: none"); code != exitOK || len(shop.Snapshot().Record.Maintenance) > 0 {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestFleetEvacuate_InterruptionWithdrawsPendingSwitchover(t *testing.T) {
	f := fleettest.New(t)
	shop := f.Add("shop", apitest.HealthyCluster())
	shop.SetBehaviour(apitest.IgnoreRequests)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	shop.Intercept(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				interrupt()
			}
			next.ServeHTTP(w, r)
		})
	})
	code, out, errOut := runFleetOperation(ctx, f, "evacuate", "--host", "10.77.0.11", "--yes")
	assertContainsAll(t, out+errOut, "shop stopped", "run the same command again")
	if state, _ := shop.Live.RequestState(shop.SubmittedRequests()[0].ID); code != exitInterrupted || state.Status != api.Refused {
		t.Errorf("exit code %d, request %+v", code, state)
	}
}

func TestFleetRoll_ReportsCommandThatFailsOrHangs(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for _, tt := range []struct {
		command, timeout, want string
		code                   exitCode
	}{
		{"echo no route to {address}; exit 255", "1h", "failed db1 db2 the command for node db2 failed: exit status 255; last output: no route to 10.77.0.12", exitFailed},
		{"sleep 600", "50ms", "timed-out db1 db2 the command for node db2 failed: it did not finish within 50ms", exitTimeout},
	} {
		f := fleettest.New(t)
		f.Add("billing", apitest.HealthyCluster())
		shop := f.Add("shop", apitest.HealthyCluster())
		code, out, _ := runFleetOperation(t.Context(), f, "roll", "--run", tt.command, "--command-timeout", tt.timeout, "--yes")
		assertContainsAll(t, out, "billing canary db1 db2 db2, db3, db1", "billing "+tt.want, "shop stopped db1 - not started")
		assertNoRequests(t, shop)
		if code != tt.code {
			t.Errorf("%s: exit code %d", tt.command, code)
		}
	}
}

func TestFleetResume_RequiresWhyFlagIfPauseReasonsDiffer(t *testing.T) {
	f := fleettest.New(t)
	billing, shop := f.Add("billing", apitest.HealthyCluster()), f.Add("shop", apitest.HealthyCluster())
	for _, tt := range []struct {
		args []string
		code exitCode
		want string
	}{
		{[]string{"pause", "--cluster", "billing", "--why", "firewall"}, exitOK, "billing done"},
		{[]string{"pause", "--why", "core switch"}, exitOK, "baton fleet pause: firewall shop done"},
		{[]string{"resume"}, exitUsage, `select one of ["core switch" "firewall"] with --why`},
		{[]string{"resume", "--why", "typo"}, exitUsage, "no cluster was paused for the reason"},
		{[]string{"resume", "--why", "core switch"}, exitOK, "billing unchanged db1 - stays paused"},
	} {
		code, out, errOut := runFleetOperation(t.Context(), f, tt.args...)
		if assertContainsAll(t, out+errOut, tt.want); code != tt.code {
			t.Errorf("%q: exit code %d", tt.args, code)
		}
	}
	if billing.Snapshot().Record.Paused == nil || shop.Snapshot().Record.Paused != nil {
		t.Error("want only billing to stay paused")
	}
}
