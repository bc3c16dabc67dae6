package e2e_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// invitation is the command that `baton node add` has people run on the new host.
var invitation = regexp.MustCompile(`(?m)^  (baton join \S+)$`)

// invites has a node add another one, and returns what is to be run there.
func invites(t *testing.T, h *systemd.Hosts, by, words string) string {
	t.Helper()
	printed := on(t, h, by, "baton node add "+words)
	found := invitation.FindStringSubmatch(printed)
	if found == nil {
		t.Fatalf("there is no command for the new host: %s", printed)
	}
	return found[1]
}

// refuses has a command end with an error that says so.
func refuses(t *testing.T, h *systemd.Hosts, host, command, want string) {
	t.Helper()
	out, err := h.Run(inTime(t), host, command)
	if said := fmt.Sprint(out, err); err == nil || !strings.Contains(said, want) {
		t.Errorf("%s on %s: %s, want %q", command, host, said, want)
	}
}

// TestNodesComeAndGo: while clients write, a cluster of three gets a fourth node and a fifth,
// the role moves to a new one, and the first and a dead one are removed. No file of the others is edited.
func TestNodesComeAndGo(t *testing.T) {
	h := hosts(t, systemd.Bookworm, "db1", "db2", "db3", "db4", "db5")
	follow(t, h, nil)
	settled := func(names ...string) string {
		t.Helper()
		st, err := h.WaitSteady(inTime(t), names...)
		if err != nil {
			t.Fatal(err)
		}
		return string(st.Primary)
	}
	first := settled(nodes...)
	if err := h.CreateAppSchemaAndUser(inTime(t), first); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"db4", "db5"} {
		if err := h.CopyFile(inTime(t), n, thePackage(t), "/root/baton_1_amd64.deb"); err != nil {
			t.Fatal(err)
		}
		on(t, h, n, "apt-get install -y ./baton_*_amd64.deb mariadb-server mariadb-backup")
	}
	c := clients(t, h, systemd.VirtualAddress)

	// Bad input changes nothing.
	refuses(t, h, "db1", "baton node add db4=10.0.0.12", "10.0.0.12")
	refuses(t, h, "db1", "baton node add db2=10.0.0.14", "db2 (10.0.0.12) is a node of this cluster already")
	refuses(t, h, first, "baton node remove "+replicaOf(first)+" --yes", "2 nodes would be left")
	refuses(t, h, replicaOf(first), "baton node remove "+first+" --yes", "baton switchover")

	// The fourth has data of its own, of which somebody has to say a word.
	on(t, h, "db4", `mariadb -e "CREATE DATABASE trial; CREATE TABLE trial.t (id INT PRIMARY KEY)"`)
	join := invites(t, h, "db1", "db4=10.0.0.14")
	refuses(t, h, "db4", join, "it has data of its own")
	if on(t, h, "db4", "ls /etc/baton 2>/dev/null || true") != "" {
		t.Error("a host that was refused was changed")
	}
	t.Log(on(t, h, "db4", join+" --replace-data"))
	refuses(t, h, "db5", join, "does not take the invitation")
	if got := settled("db1", "db2", "db3", "db4"); got != first {
		t.Errorf("the role went from %s to %s", first, got)
	}
	if got := on(t, h, "db4", `mariadb -Ne "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name IN ('trial', 'app')"`); got != "1\n" {
		t.Errorf("db4 has %q of its own data and the cluster's", got)
	}

	// The fifth gets a file. Its `baton join` is interrupted, and run again.
	on(t, h, "db1", "baton node add db5=10.0.0.15 --file db5.join && scp -o StrictHostKeyChecking=accept-new db5.join root@10.0.0.13:")
	file := on(t, h, "db1", "cat db5.join")
	on(t, h, "db5", "umask 77; cat >db5.join <<'END'\n"+file+"END\ntimeout 5 baton join db5.join || true")
	t.Log(on(t, h, "db5", "baton join db5.join"))
	all := []string{"db1", "db2", "db3", "db4", "db5"}
	if got := settled(all...); got != first {
		t.Errorf("the role went from %s to %s", first, got)
	}
	members := on(t, h, "db5", "baton store member list")
	if strings.Count(members, "voter") != 5 {
		t.Errorf("the store has the members\n%s", members)
	}

	on(t, h, "db2", "baton switchover --to db4")
	if got := settled(all...); got != "db4" {
		t.Fatalf("the primary is %s", got)
	}
	on(t, h, "db4", "baton node remove "+first+" --yes")
	left := []string{}
	for _, n := range all {
		if n != first {
			left = append(left, n)
		}
	}
	settled(left...)
	waitFor(t, h, first, "! systemctl is-active baton")
	if traces := traces(t, h, first); traces != "" {
		t.Errorf("the removed node has left on its host: %s", traces)
	}
	refuses(t, h, first, "baton run", "this node was removed from its cluster shop")
	for _, n := range left { // nobody gives it anything, and its acknowledgements count nowhere
		waitFor(t, h, n, `[ "$(mariadb -Ne "SELECT (SELECT COUNT(*) FROM mysql.user WHERE host = '`+h.Address(first)+`') +
			(SELECT COUNT(*) FROM information_schema.processlist WHERE host LIKE '`+h.Address(first)+`:%' AND user = 'baton_repl')")" = 0 ]`)
	}
	j := c.Stop()
	if err := h.VerifyWrites(inTime(t), "db4", j); err != nil {
		t.Error(err)
	}
	if failed := load.CountConnects(j, 0, true).Failed; len(failed) > 0 {
		t.Errorf("connects failed: %v", failed)
	}
	t.Logf("%d writes, longest outage %v", len(j.Acks), load.LongestGap(j, 0, j.Length).Length().Round(time.Millisecond))

	// One that is dead for ever, and one that comes back under its name.
	dead := left[0]
	c = clients(t, h, systemd.VirtualAddress)
	if err := h.PowerOff(inTime(t), dead); err != nil {
		t.Fatal(err)
	}
	on(t, h, "db4", "baton node remove "+dead+" --yes")
	if got := settled(left[1:]...); got != "db4" {
		t.Errorf("the role went from db4 to %s", got)
	}
	write(t, c)
	if err := h.VerifyWrites(inTime(t), "db4", c.Stop()); err != nil {
		t.Error(err)
	}
	for _, file := range []string{"ca.crt", "ca.key"} { // as from the safe place where it was put
		on(t, h, "db4", "umask 77; mkdir -p ca; cat >ca/"+file+" <<'END'\n"+on(t, h, "db1", "cat baton-shop/ca/"+file)+"END\n")
	}
	again := invites(t, h, "db4", first+"="+h.Address(first)+" --authority ca")
	t.Log(on(t, h, first, again+" --keep-data"))
	settled(append(left[1:], first)...)
}

// TestAWitnessComesAndGoes: on a host without a server.
func TestAWitnessComesAndGoes(t *testing.T) {
	h := hosts(t, systemd.Bookworm, "db1", "db2", "db3", "w1")
	follow(t, h, nil)
	if _, err := h.WaitSteady(inTime(t), nodes...); err != nil {
		t.Fatal(err)
	}
	if err := h.CopyFile(inTime(t), "w1", thePackage(t), "/root/baton_1_amd64.deb"); err != nil {
		t.Fatal(err)
	}
	on(t, h, "w1", "systemctl disable --now mariadb; apt-get install -y ./baton_*_amd64.deb")
	t.Log(on(t, h, "w1", invites(t, h, "db1", "w1=10.0.0.14 --role witness")))
	waitFor(t, h, "db2", "baton store member list | grep -c voter | grep -x 4")
	if out := on(t, h, "db2", "baton status"); !strings.Contains(out, "witness") {
		t.Errorf("the status has no witness: %s", out)
	}

	on(t, h, "db1", "baton node remove w1 --yes")
	waitFor(t, h, "w1", "! systemctl is-active baton")
	waitFor(t, h, "db2", "baton store member list | grep -c voter | grep -x 3")
	if _, err := h.WaitSteady(inTime(t), nodes...); err != nil {
		t.Error(err)
	}
}
