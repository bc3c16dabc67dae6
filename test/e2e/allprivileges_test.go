//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestSwitchover_PrivilegedAccountLosesNoWrites uses an application account with all privileges,
// which is common. MariaDB's read_only does not restrict such an account. Switchovers must not lose
// any acknowledged write or leave errant transactions on any server.
func TestSwitchover_PrivilegedAccountLosesNoWrites(t *testing.T) {
	f, err := lab.FaultByName("switchover")
	if err != nil {
		t.Fatal(err)
	}
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	if err := l.Servers.Exec(ctx, primary, "GRANT ALL PRIVILEGES ON *.* TO boss@'%' IDENTIFIED BY 'boss-1'"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Servers.Exec(testContext(t), currentPrimary(t, l), "DROP USER boss@'%'"); err != nil {
			t.Error(err)
		}
	}()

	for i := range max(3, runsPerFault(t)) {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			ended := startEndlessWriter(t, l, i)
			v, err := l.RunDrill(testContext(t), f, "", load.Options{Users: []string{"boss"}, Password: "boss-1"})
			if err != nil {
				t.Fatal(err)
			}
			assertSafetyGuarantees(t, v)
			if len(v.Connects.Failed) != 0 {
				t.Errorf("connection attempts failed: %v", v.Connects.Failed)
			}
			t.Logf("%d acknowledged, outage %.0f ms, failures %v, connects %+v", v.Acknowledged,
				v.OutageMS, v.Failures, v.Connects)
			t.Logf("the stored program ended: %s", <-ended)
			if err := l.WaitSteady(testContext(t)); err != nil {
				t.Errorf("the cluster did not become steady: %v", err)
			}
		})
	}
}

// startEndlessWriter starts a client whose stored program commits in a loop until its session is
// terminated. The channel delivers the client's result.
func startEndlessWriter(t *testing.T, l *lab.Lab, run int) <-chan string {
	t.Helper()
	loop := fmt.Sprintf("BEGIN NOT ATOMIC LOOP INSERT INTO app.endless VALUES (%d); DO SLEEP(0.002); END LOOP; END", run)
	call := exec.CommandContext(testContext(t), "ip", "netns", "exec",
		"baton-"+l.Name+"-"+l.ClientHosts()[0], "mariadb", "--no-defaults",
		"--host=10.77.0.50", "--user=boss", "--password=boss-1", "--delimiter=//",
		"--execute=CREATE TABLE IF NOT EXISTS app.endless (run INT) // "+loop)
	ended := make(chan string, 1)
	go func() {
		out, err := call.CombinedOutput()
		ended <- fmt.Sprintf("%v: %s", err, out)
	}()
	primary := currentPrimary(t, l)
	err := lab.WaitUntil(testContext(t), "the stored program has written a row", func(ctx context.Context) error {
		n, err := l.Servers.QueryValue(ctx, primary, fmt.Sprintf("SELECT COUNT(*) FROM app.endless WHERE run = %d", run))
		if err == nil && n == "0" {
			err = errors.New("the table has no row for this run yet")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return ended
}
