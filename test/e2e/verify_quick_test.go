//go:build lab

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// dataLossChecks lists the methods that prevent an adoption or a reclone from losing data, by file
// below internal/, with the results that disable them.
var dataLossChecks = map[string]map[string]string{
	"agent/dbhost/adoption.go":    {"addFindings": "nil"},
	"db/datadir/external_logs.go": {"MoveOldLogsAside": "nil"},
	"db/mysql/clone_checks.go":    {"FindCopyObstacles": "nil, nil", "CheckClonedGTIDs": "nil"},
}

// buildWithoutDataLossChecks builds an agent in which the dataLossChecks return at once.
func buildWithoutDataLossChecks(t *testing.T) string {
	t.Helper()
	dir, replaced := t.TempDir(), map[string]string{}
	for file, methods := range dataLossChecks {
		path, err := filepath.Abs(filepath.Join("../../internal", file))
		noError(t, err)
		text, err := os.ReadFile(path)
		noError(t, err)
		for method, results := range methods {
			head := regexp.MustCompile(`(?m)^func \([^)]*\) ` + method + `\(.*? \{`)
			if !head.Match(text) {
				t.Fatalf("%s has no method %s: update dataLossChecks", file, method)
			}
			text = head.ReplaceAll(text, []byte("$0 return "+results+";"))
		}
		replaced[path] = filepath.Join(dir, filepath.Base(file))
		noError(t, os.WriteFile(replaced[path], text, 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	noError(t, err)
	noError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-overlay", filepath.Join(dir, "overlay.json"), "-o", dir, "github.com/baton-db/baton/cmd/baton")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the agent: %v\n%s", err, out)
	}
	return filepath.Join(dir, "baton")
}

// TestQuickVerify_CatchesLossWhenOtherChecksAreDisabled lets an agent without the dataLossChecks
// lose rows in three ways. Each time, the automatic comparison must find the table.
func TestQuickVerify_CatchesLossWhenOtherChecksAreDisabled(t *testing.T) {
	skipUnlessLabAvailable(t, flavor.MySQL)
	agent := buildWithoutDataLossChecks(t) // build before the parallel tests start
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true, Observe: true, AgentBinary: agent,
		Settings: []string{"replicate_same_server_id=OFF", "replica_parallel_workers=1"}}) // a clone would wait for blocked parallel workers
	const primary, donor, node = "db1", "db2", "db3"
	written := 0
	write := func(rows int) {
		execOn(t, l, primary, fmt.Sprintf("INSERT INTO app.orders WITH RECURSIVE n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < %d) SELECT i + %d FROM n", rows, written))
		written += rows
	}
	execOn(t, l, primary, "CREATE TABLE app.orders (id INT PRIMARY KEY)", "CREATE TABLE app.legacy (id INT PRIMARY KEY) ENGINE=MyISAM",
		"INSERT INTO app.legacy VALUES (1), (2), (3)")
	write(900)
	waitSteady(t, l)
	startVerify(t, l, primary).require(t, 0, "db2: equal to db1", "db3: equal to db1") // the command works in observe mode too

	t.Log("adoption after GTIDs were enabled by restarts, replicas first")
	servers := adoptionLab{l}
	servers.followByFilePosition(t, donor, primary)
	servers.followByFilePosition(t, node, primary)
	for _, mode := range []string{"ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF"} {
		for _, n := range []string{node, donor, primary} {
			execOn(t, l, n, "SET GLOBAL gtid_mode = "+mode)
		}
	}
	servers.restartServer(t, donor)
	servers.restartServer(t, node)
	write(580)
	servers.restartServer(t, primary)
	execOn(t, l, primary, "SET GLOBAL read_only = OFF")
	write(900) // the lost rows are not the newest
	write(900)
	noError(t, activateAllAgents(t, l))
	waitForVerification(t, l, node, api.TriggerAdoption, foundDifferenceOnlyIn("orders"))
	waitForDifferingNodes(t, l, donor, node)

	t.Log("reclone with a MyISAM table")
	mustRunBaton(t, l, primary, "rejoin", donor, "--reclone", "--drop-old", "--yes")
	waitForVerification(t, l, donor, "reclone", foundDifferenceOnlyIn("legacy"))
	execOn(t, l, primary, "DROP TABLE app.legacy")
	startVerify(t, l, primary, donor).require(t, 0)
	waitForDifferingNodes(t, l, node)

	t.Log("reclone from a lagging donor, with the binary log outside the data directory")
	recloneCase{l: l, node: node}.moveLogsOut(t)
	waitSteady(t, l)
	release, err := holdSessionLock(testContext(t), l, donor, "LOCK TABLES app.orders READ")
	noError(t, err)
	defer release()
	write(348)
	awaitValue(t, l, node, "SELECT MAX(id) FROM app.orders", fmt.Sprint(written))
	mustRunBaton(t, l, primary, "rejoin", node, "--reclone", "--from", donor, "--drop-old", "--yes")
	waitForVerification(t, l, node, "reclone", foundDifferenceOnlyIn("orders"))
	startVerify(t, l, primary, node, "--last").require(t, 7, "348 missing rows")
}
