package scenario_test

import (
	"embed"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/scenario"
	"github.com/baton-db/baton/test/sim"
)

//go:embed scripts
var scripts embed.FS

// loadScripts returns the text of all embedded scripts by name.
func loadScripts(t testing.TB) map[string]string {
	files, err := fs.Glob(scripts, "scripts/*.scenario")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	texts := map[string]string{}
	for _, f := range files {
		b, err := fs.ReadFile(scripts, f)
		if err != nil {
			t.Fatal(err)
		}
		texts[strings.TrimSuffix(strings.TrimPrefix(f, "scripts/"), ".scenario")] = string(b)
	}
	return texts
}

// seedsPerScript is how many times each script runs in the simulator, each time with different
// random delays.
const seedsPerScript = 5

// TestScenarios_PassInSimulator runs every script that the simulator supports, with several seeds.
func TestScenarios_PassInSimulator(t *testing.T) {
	seeds := uint64(seedsPerScript)
	if !testsuite.IsIntegration() {
		seeds = 1
	}
	for name, text := range loadScripts(t) {
		t.Run(name, func(t *testing.T) {
			s, err := scenario.Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			if !s.RunsIn(scenario.InSimulator) {
				t.Skipf("only in the %s: %s", s.OnlyIn, s.OnlyInReason)
			}
			for seed := range seeds {
				if err := scenario.Run(t.Context(), s, sim.NewScriptedCluster(s.Cluster, seed, false), func(string, ...any) {}); err != nil {
					again := sim.NewScriptedCluster(s.Cluster, seed, true)
					err := scenario.Run(t.Context(), s, again, t.Logf)
					trace := strings.Split(again.Trace(), "\n")
					t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(trace[max(0, len(trace)-60):], "\n"))
				}
			}
		})
	}
}

// TestRun_FailsOnUnmetExpectation checks that a script with an impossible expectation fails with an
// error that describes the observed state.
func TestRun_FailsOnUnmetExpectation(t *testing.T) {
	for name, tt := range map[string]struct {
		script   string
		wantText string
	}{
		"expects a new primary without a fault": {"expect primary is not old-primary within 2s", "the primary is"},
		"expects a failed primary to remain primary": {
			"at 0s power primary\nkeep primary is old-primary for 10s", "the primary is"},
		"expects a primary failure without an outage": {
			"at 0s power primary\nfinally outage below 10ms", "the longest outage was"},
		"expects writes while all servers are down": {
			"at 0s power primary\nthen crash replica\nthen crash other-replica\nexpect clients write within 5s",
			"no write was acknowledged"},
		"expects the wrong reason": {"at 0s power primary\nexpect trace switchover-requested within 5s",
			"switchover-requested is missing"},
		"expects a powered-off replica to replicate": {
			"at 0s power replica\nexpect replica follows within 3s", "does not replicate from"},
		"expects a valid request to be refused": {
			"at 0s switchover replica\nexpect refused within 3s", "no request was refused"},
		"expects the VIP on a replica":        {"expect address at replica within 1s", "the VIP is on"},
		"expects the primary to be read-only": {"expect primary is read-only within 1s", "accepts writes"},
		"expects a phase that never occurs":   {"expect phase is fencing within 1s", "the phase is steady"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := scenario.Parse("complaint: none\n" + tt.script)
			if err != nil {
				t.Fatal(err)
			}
			err = scenario.Run(t.Context(), s, sim.NewScriptedCluster(s.Cluster, 1, false), t.Logf)
			if err == nil || !strings.Contains(err.Error(), tt.wantText) {
				t.Errorf("got %v, want an error that contains %q", err, tt.wantText)
			}
		})
	}
}

// TestScenarios_CoverKnownProblemsOfOtherFailoverTools checks that a script exists for each known complaint of DBAs
// about other failover tools.
func TestScenarios_CoverKnownProblemsOfOtherFailoverTools(t *testing.T) {
	want := []string{
		"lagging-replica", "old-primary-writable", "both-writable-after-partition",
		"acknowledged-writes-lost", "no-failover-no-explanation",
		"failover-hangs", "second-failure-ignored", "manager-dies-with-primary", "host-death-seen-late",
		"agent-crash-causes-no-failover",
		"needless-failover-backup", "needless-failover-load", "needless-failover-blip",
		"store-outage", "old-primary-cannot-rejoin",
		"semi-sync-stall-blocks-demotion", "switchover-leaves-read-only", "transactions-left-behind", "replicas-lost",
		"address-on-two-hosts", "stale-arp",
	}

	have := loadScripts(t)
	for _, w := range want {
		if _, ok := have[w]; !ok {
			t.Errorf("%s is missing", w)
		}
	}
}

// TestParse_SyntaxErrorsIncludeLineNumberAndHint checks that each error reports the line number, the problem and a hint.
func TestParse_SyntaxErrorsIncludeLineNumberAndHint(t *testing.T) {
	for name, tt := range map[string]struct {
		script   string
		line     int
		wantText []string
	}{
		"empty script":                      {"", 1, []string{"no description", "complaint:"}},
		"no expectations":                   {"complaint: x\nat 1s heal", 2, []string{"no expectations", "finally"}},
		"an unknown keyword":                {"complaint: x\nafter 1s heal", 2, []string{"unknown keyword \"after\""}},
		"an unknown action":                 {"complaint: x\nat 1s explode primary", 2, []string{"unknown action", "crash"}},
		"an action without a node":          {"complaint: x\nat 1s crash", 2, []string{"where", "crash primary"}},
		"extra words after an action":       {"complaint: x\nat 1s heal primary", 2, []string{"unexpected text"}},
		"an unknown node":                   {"complaint: x\nat 1s crash db7", 2, []string{"db7", "old-primary"}},
		"a node that is not in the cluster": {"complaint: x\nat 1s power witness", 2, []string{"has no witness", "cluster:"}},
		"a server fault on the witness": {"complaint: x\ncluster: 2 nodes and a witness\nat 1s crash witness", 3,
			[]string{"no server"}},
		"an invalid duration": {"complaint: x\nat soon heal", 2, []string{`"soon"`, "300ms"}},
		"times out of order":  {"complaint: x\nat 2s heal\nat 1s heal", 3, []string{"order"}},
		"a missing timeout":   {"complaint: x\nexpect all follow", 2, []string{"missing `within`", "within 5s"}},
		"an unknown expectation": {"complaint: x\nexpect luck within 5s", 2,
			[]string{"unknown check", "clients write"}},
		"a final check used with expect": {"complaint: x\nexpect lost 0 within 5s", 2, []string{"finally lost 0"}},
		"an invalid reason code": {"complaint: x\nexpect trace a b within 5s", 2,
			[]string{`"a b"`, "docs/reference/reasons.md"}},
		"an unknown phase": {"complaint: x\nexpect phase is panic within 5s", 2,
			[]string{"panic", "electing"}},
		"an unknown cluster": {"complaint: x\ncluster: 4 nodes\n", 2, []string{"4 nodes", "5 nodes"}},
		"a cluster that the lab does not support": {"complaint: x\ncluster: 5 nodes\nfinally lost 0", 3,
			[]string{"the lab does not support", "runs in: simulator"}},
		"an unknown environment": {"complaint: x\nruns in: heaven", 2, []string{"heaven", "both"}},
		"one environment without a reason": {"complaint: x\nruns in: lab\nfinally lost 0", 3,
			[]string{"gives no reason", "because:"}},
		"an unknown header": {"complaint: x\nauthor: me", 2, []string{`"author"`}},
		"extra words after a check": {"complaint: x\nexpect primary is replica old-primary within 5s", 2,
			[]string{"unexpected text"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := scenario.Parse(tt.script)
			if err == nil {
				t.Fatal("Parse accepted an invalid script")
			}
			syntaxErr, ok := err.(*scenario.SyntaxError)
			if !ok || syntaxErr.Line != tt.line {
				t.Errorf("%v: want it at line %d", err, tt.line)
			}
			for _, s := range tt.wantText {
				if !strings.Contains(err.Error(), s) {
					t.Errorf("error %q does not contain %q", err, s)
				}
			}
		})
	}
}

// FuzzParse checks that no input causes a panic, and that each line of an accepted script is either
// an action or an expectation.
func FuzzParse(f *testing.F) {
	for _, text := range loadScripts(f) {
		f.Add(text)
	}
	f.Add("complaint: x\nexpect trace , within 1s\nat -1s heal\nkeep lost -1 for 9999h\nfinally primary is")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := scenario.Parse(text)
		if err != nil {
			if _, ok := err.(*scenario.SyntaxError); !ok {
				t.Fatalf("%v is not a SyntaxError", err)
			}
			return
		}

		if s.Complaint == "" || len(s.Lines) == 0 {
			t.Fatalf("Parse accepted an incomplete script: %+v", s)
		}
		for _, l := range s.Lines {
			if (l.Action == "") != (l.Mode != "") || (l.Check.Condition == "") != (l.Mode == "") || l.For < 0 ||
				!slices.Contains([]bool{l.At == -1, l.At >= 0}, true) {
				t.Fatalf("line %d must be either an action or an expectation: %+v", l.Number, l)
			}
		}
	})
}
