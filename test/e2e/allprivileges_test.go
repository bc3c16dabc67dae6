package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestNoWriteIsLostWhateverTheAccountMayDo: the application's account has all privileges,
// as many have, so that MariaDB's read_only does not bind it. Planned switches lose
// nothing of what it was told, and leave no server with something that only it has.
func TestNoWriteIsLostWhateverTheAccountMayDo(t *testing.T) {
	f, err := lab.FaultByName("switchover")
	if err != nil {
		t.Fatal(err)
	}
	l := shared(t, config.MariaDB)
	if err := l.Servers.Do(inTime(t), primaryOf(t, l), "GRANT ALL PRIVILEGES ON *.* TO boss@'%' IDENTIFIED BY 'boss-1'"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Servers.Do(inTime(t), primaryOf(t, l), "DROP USER boss@'%'"); err != nil {
			t.Error(err)
		}
	}()

	for i := range max(3, runs(t)) {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			ended := writeForEver(t, l, i)
			v, err := l.Drill(inTime(t), f, "", load.Options{Users: []string{"boss"}, Password: "boss-1"})
			if err != nil {
				t.Fatal(err)
			}
			sound(t, v)
			if len(v.Connects.Failed) != 0 {
				t.Errorf("connects failed: %v", v.Connects.Failed)
			}
			t.Logf("%d acknowledged, outage %.0f ms, failures %v, connects %+v", v.Acknowledged,
				v.OutageMS, v.Failures, v.Connects)
			t.Logf("the procedure has ended: %s", <-ended)
			if err := l.WaitSteady(inTime(t)); err != nil {
				t.Errorf("not all follow: %v", err)
			}
		})
	}
}

// writeForEver has a client call a procedure that commits again and again, until somebody
// ends it.
func writeForEver(t *testing.T, l *lab.Lab, run int) <-chan string {
	t.Helper()
	loop := fmt.Sprintf("BEGIN NOT ATOMIC LOOP INSERT INTO app.endless VALUES (%d); DO SLEEP(0.002); END LOOP; END", run)
	call := exec.CommandContext(inTime(t), "ip", "netns", "exec",
		"baton-"+l.Name+"-"+l.Clients()[0], "mariadb", "--no-defaults",
		"--host=10.77.0.50", "--user=boss", "--password=boss-1", "--delimiter=//",
		"--execute=CREATE TABLE IF NOT EXISTS app.endless (run INT) // "+loop)
	ended := make(chan string, 1)
	go func() {
		out, err := call.CombinedOutput()
		ended <- fmt.Sprintf("%v: %s", err, out)
	}()
	primary := primaryOf(t, l)
	err := lab.Until(inTime(t), "the procedure writes", func(ctx context.Context) error {
		n, err := l.Servers.Ask(ctx, primary, fmt.Sprintf("SELECT COUNT(*) FROM app.endless WHERE run = %d", run))
		if err == nil && n == "0" {
			err = errors.New("there is no row")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return ended
}
