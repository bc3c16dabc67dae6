package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestWhatIsWrongWithBatonsOwnAccountsMovesNoRole: the password of the account that
// probes and writes markers expires, as all do by somebody's rule. People are told, the
// role stays, and it can still be moved by hand.
func TestWhatIsWrongWithBatonsOwnAccountsMovesNoRole(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	onProbes := func(change string) { alterUser(t, l, primary, "baton_probe", change) }
	onProbes("PASSWORD EXPIRE")
	endSessionsOf(t, l, primary, "baton_probe")
	detail, err := waitCondition(ctx, l, primary, cluster.AccountRefused, true)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(detail, "baton_probe") || !strings.Contains(detail, "PASSWORD EXPIRE NEVER") {
		t.Errorf("people are not told what is wrong and what mends it: %s", detail)
	}
	v, err := l.Load.Watch(ctx, load.Options{}, 4*time.Second, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	after, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if after.Epoch != before.Epoch {
		t.Errorf("%s was primary at epoch %d and well, and now it is %s at epoch %d: %s", primary, before.Epoch,
			after.Primary, after.Epoch, after.Detail)
	}

	next := replicas(l, primary)[0]
	if err := l.Agents.Switchover(ctx, next); err != nil {
		t.Errorf("a switchover meanwhile: %v", err)
	}
	primary = next
	onProbes("IDENTIFIED BY " + "'" + l.Secrets.Probe + "' PASSWORD EXPIRE NEVER")
	if _, err := waitCondition(ctx, l, primary, cluster.AccountRefused, false); err != nil {
		t.Error(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

// TestAChangedPasswordOfTheAgentsMovesNoRole: it is replicated, so that no agent may look at
// its own server any more. Replicas go on acknowledging, and nobody is cut off for what is
// not known of them.
func TestAChangedPasswordOfTheAgentsMovesNoRole(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	alterUser(t, l, primary, "baton", "IDENTIFIED BY 'another-1'")
	for _, n := range l.DataNodes() {
		err := lab.Until(ctx, n+" refuses its agent", func(context.Context) error {
			endSessionsOf(t, l, n, "baton")
			st, err := l.Agents.Status(ctx, n)
			if err != nil {
				return err
			}
			for _, r := range st.Nodes {
				if string(r.Name) == n && !slices.ContainsFunc(r.Conditions,
					func(c cluster.Condition) bool { return c.Reason == cluster.AccountRefused }) {
					return fmt.Errorf("its conditions are %v", r.Conditions)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	v, err := l.Load.Watch(ctx, load.Options{}, 5*time.Second, time.Second) // longer than a silent member may stay
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	alterUser(t, l, primary, "baton", "IDENTIFIED BY '"+l.Secrets.Agent+"'")
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	after, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if after.Epoch != before.Epoch || v.OutageMS > 1000 {
		t.Errorf("for %.0f ms nobody could write, and %s at epoch %d is %s at epoch %d now: %s", v.OutageMS, primary,
			before.Epoch, after.Primary, after.Epoch, after.Detail)
	}
}

// alterUser changes an account, from wherever it logs in.
func alterUser(t *testing.T, l *lab.Lab, primary, name, change string) {
	t.Helper()
	users, err := l.Servers.Ask(inTime(t), primary, "SELECT GROUP_CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE user = '"+name+"'")
	if err != nil {
		t.Fatal(err)
	}
	for user := range strings.SplitSeq(users, ",") {
		if err := l.Servers.Do(inTime(t), primary, fmt.Sprintf("ALTER USER %s %s", user, change)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestADroppedSchemaIsMadeAnew: it is no backup that somebody dropped, and no role moves.
func TestADroppedSchemaIsMadeAnew(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Do(ctx, primary, "DROP DATABASE baton"); err != nil {
		t.Fatal(err)
	}
	for _, n := range l.DataNodes() {
		if err := lab.Until(ctx, n+" to have the marker of the term again", func(ctx context.Context) error {
			got, err := l.Servers.Ask(ctx, n, "SELECT MAX(epoch) FROM baton.epochs")
			if err == nil && got != fmt.Sprint(before.Epoch) {
				err = fmt.Errorf("it has %s, want %d", got, before.Epoch)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}

	if now := primaryOf(t, l); now != primary {
		t.Errorf("%s was primary, and %s is now", primary, now)
	}
}

// TestABackupOfTheOnlyReplicaKeepsNobodyFromWriting: it holds its lock on all tables when
// the primary's host is lost. The session is ended, and the history says whose it was.
func TestABackupOfTheOnlyReplicaKeepsNobodyFromWriting(t *testing.T) {
	t.Parallel()
	l, ctx := up(t, lab.Options{Witness: true}), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	replica := replicas(l, primary)[0]
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	before, err := c.Until(ctx, 0, func(load.Ack) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	release, err := keep(ctx, l, replica, "FLUSH TABLES WITH READ LOCK")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if _, err := c.Until(ctx, c.Now(), func(load.Ack) bool { return true }); err != nil {
		t.Fatalf("clients write while the replica is locked: %v", err)
	}
	broken := c.Now()
	inject(t, l, "power", primary)
	soon, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	after, err := c.Until(soon, broken, func(a load.Ack) bool { return a.Server != before.Server })
	if err != nil {
		t.Fatalf("nobody can write while the backup runs: %v", err)
	}
	t.Logf("clients wrote again %s after the host was lost", after.Acked-broken)
	err = lab.Until(ctx, "the history says whose session was ended", func(context.Context) error {
		if said := baton(t, l, replica, "history", "-o", "json", "last"); !strings.Contains(said,
			"ended root from localhost") {
			return errors.New(said)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
}

// TestAReplicaByWhichClientsWouldMissSomethingIsPassedOver: the first by name applies an
// hour late. Another one is promoted, and it follows that one, as late as before.
func TestAReplicaByWhichClientsWouldMissSomethingIsPassedOver(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	late, next := replicas(l, primary)[0], replicas(l, primary)[1]
	baton(t, l, primary, "maintenance", late, "on")
	if err := l.Servers.Do(ctx, late, "STOP SLAVE", "CHANGE MASTER TO MASTER_DELAY = 3600", "START SLAVE"); err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "maintenance", late, "off")
	if detail, err := waitCondition(ctx, l, late, cluster.UnfitAsPrimary, true); err != nil ||
		!strings.Contains(detail, "3600 s late") {
		t.Fatalf("people are told %q, %v", detail, err)
	}
	leavesAckSet(t, l, primary, late)
	inject(t, l, "crash", primary)
	becomesPrimary(t, l, next)
	if err := lab.Until(ctx, late+" follows "+next+" an hour late", func(ctx context.Context) error {
		st, err := l.Replication.Status(ctx, late)
		if err == nil && !(strings.HasPrefix(l.DirectAddress(next), st["Source_Host"]+":") &&
			st["Replica_IO_Running"] == "Yes" && st["SQL_Delay"] == "3600") {
			err = fmt.Errorf("source %s, receiver %s, delay %s", st["Source_Host"], st["Replica_IO_Running"], st["SQL_Delay"])
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}

	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Do(ctx, late, "STOP SLAVE", "CHANGE MASTER TO MASTER_DELAY = 0", "START SLAVE"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

// TestAReplicaThatLeavesDataOutIsNamedBeforeItIsNeeded: so is one that clients cannot
// reach.
func TestAReplicaThatLeavesDataOutIsNamedBeforeItIsNeeded(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	partial, whole := replicas(l, primary)[0], replicas(l, primary)[1]
	filter := func(tables string) {
		t.Helper()
		if err := l.Servers.Do(ctx, partial, "STOP SLAVE SQL_THREAD", "SET GLOBAL replicate_wild_ignore_table = '"+tables+"'",
			"START SLAVE SQL_THREAD"); err != nil {
			t.Fatal(err)
		}
	}
	filter("billing.%")
	if detail, err := waitCondition(ctx, l, partial, cluster.UnfitAsPrimary, true); err != nil ||
		!strings.Contains(detail, "billing.%") {
		t.Fatalf("people are told %q, %v", detail, err)
	}
	if err := waitChoice(ctx, l, primary, whole); err != nil {
		t.Error(err)
	}
	filter("")
	if _, err := waitCondition(ctx, l, partial, cluster.UnfitAsPrimary, false); err != nil {
		t.Error(err)
	}

	listen := func(line string) {
		t.Helper()
		file := filepath.Join(l.Dir, partial, "my.cnf")
		text, err := os.ReadFile(file)
		if err == nil {
			text, _, _ = bytes.Cut(text, []byte("bind_address"))
			err = os.WriteFile(file, append(text, line...), 0o640)
		}
		if err := errors.Join(err, l.Servers.Stop(ctx, partial), l.Servers.Start(ctx, partial)); err != nil {
			t.Fatal(err)
		}
	}
	host, _, err := net.SplitHostPort(l.DirectAddress(partial))
	if err != nil {
		t.Fatal(err)
	}
	listen("bind_address=" + host + "\n")
	if detail, err := waitCondition(ctx, l, partial, cluster.UnfitAsPrimary, true); err != nil ||
		!strings.Contains(detail, "it listens on "+host+" alone") {
		t.Fatalf("people are told %q, %v", detail, err)
	}
	if err := waitChoice(ctx, l, primary, whole); err != nil {
		t.Error(err)
	}
	inject(t, l, "crash", primary)
	becomesPrimary(t, l, whole)
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	listen("")
	if _, err := waitCondition(ctx, l, partial, cluster.UnfitAsPrimary, false); err != nil {
		t.Error(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

func endSessionsOf(t *testing.T, l *lab.Lab, node, user string) {
	t.Helper()
	ids, err := l.Servers.Ask(inTime(t), node, "SELECT COALESCE(GROUP_CONCAT(id), '') FROM information_schema.processlist WHERE user = '"+user+"'")
	if err != nil {
		t.Fatal(err)
	}
	for id := range strings.SplitSeq(ids, ",") {
		if id == "" {
			continue
		}
		if err := l.Servers.Do(inTime(t), node, "KILL CONNECTION "+id); err != nil &&
			!strings.Contains(err.Error(), "Unknown thread") {
			t.Fatal(err)
		}
	}
}
