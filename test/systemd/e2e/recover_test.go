package e2e_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestTheClusterFromABackup: what docs/recover.md has people type gives all servers the data
// of a backup, although each of them has newer data before.
func TestTheClusterFromABackup(t *testing.T) {
	h := shared(t)
	primary := steady(t, h)
	restored := replicaOf(primary)
	on(t, h, primary, `mariadb -e "CREATE DATABASE backed; CREATE TABLE backed.up (id INT PRIMARY KEY); INSERT INTO backed.up VALUES (1)"`)
	waitFor(t, h, restored, `mariadb -Ne "SELECT id FROM backed.up" | grep 1`)
	on(t, h, restored, "mariadb-backup --backup --target-dir=backup && mariadb-backup --prepare --target-dir=backup")
	on(t, h, primary, `mariadb -e "INSERT INTO backed.up VALUES (2)"`)

	run := func(script string, but string) {
		t.Helper()
		all(t, func(n string) error {
			if n == but {
				return nil
			}
			_, err := h.Run(inTime(t), n, script)
			return err
		})
	}
	run("systemctl stop baton", "")
	on(t, h, restored, `systemctl stop mariadb; mv /var/lib/mysql /var/lib/mysql.old
		mariadb-backup --copy-back --target-dir=backup; chown -R mysql: /var/lib/mysql; systemctl start mariadb`)
	run(typed(t, "Restore the whole cluster from a backup"), restored)
	run(strings.ReplaceAll(typed(t, "Rebuild the store after quorum loss"), "CLUSTER", "shop"), "")
	run("baton setup", "")

	if now := steady(t, h); now != restored {
		t.Errorf("the primary is %s, and the backup was restored on %s", now, restored)
	}
	for _, n := range nodes {
		if got := ask(t, h, n, "SELECT GROUP_CONCAT(id) FROM backed.up"); got != "1" {
			t.Errorf("%s has the rows %s, want those of the backup", n, got)
		}
	}
	run("rm -rf backup /var/lib/mysql.old", "")
}

// typed returns the commands of a chapter of docs/recover.md, all of which are for one host.
func typed(t *testing.T, chapter string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/recover.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n## "+chapter+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	commands := strings.Join(regexp.MustCompile(`(?m)^ {7}\S.*$`).FindAllString(text, -1), "\n")
	if commands == "" {
		t.Fatalf("docs/recover.md has no commands under %q", chapter)
	}
	return commands
}
