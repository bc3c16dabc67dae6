package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
	"github.com/baton-db/baton/test/systemd/page"
)

// packageVar names the package to install; otherwise it is the newest in dist/.
const packageVar = "BATON_PACKAGE"

// thePackage is what make packages has made for this machine's processor.
func thePackage(t *testing.T) string {
	t.Helper()
	if p := os.Getenv(packageVar); p != "" {
		return p
	}
	found, err := filepath.Glob("../../../dist/baton_*_amd64.deb")
	if err != nil || len(found) == 0 {
		t.Fatalf("no package in dist: `make packages` makes one (%v)", err)
	}
	return slices.MaxFunc(found, func(a, b string) int { return made(t, a).Compare(made(t, b)) })
}

func made(t *testing.T, file string) time.Time {
	t.Helper()
	st, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	return st.ModTime()
}

// download puts the package where an administrator has fetched it to.
func download(t *testing.T, h *systemd.Hosts, from string) {
	t.Helper()
	all(t, func(n string) error { return h.CopyFile(inTime(t), n, from, "/root/baton_1_amd64.deb") })
}

// login lets root of the first node log in on the others, as administrators can.
func login(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	key := on(t, h, "db1", "mkdir -p -m 700 .ssh; [ -e .ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub")
	for _, n := range nodes {
		on(t, h, n, "mkdir -p -m 700 .ssh; echo '"+strings.TrimSpace(key)+"' >>.ssh/authorized_keys")
		on(t, h, "db1", "ssh-keyscan "+n+" "+h.Address(n)+" >>.ssh/known_hosts 2>/dev/null")
	}
}

// follow types what the installation page says, as it stands there. Words that the page
// has people say in their case are added to a command that begins with a key of extra.
func follow(t *testing.T, h *systemd.Hosts, extra map[string]string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := page.Blocks(string(text))
	if err != nil {
		t.Fatalf("docs/install.md: %v", err)
	}
	download(t, h, thePackage(t))
	login(t, h)

	typed, began := 0, time.Now()
	for _, b := range blocks {
		typed += len(b.Commands) * len(b.Hosts)
		err := lab.ForEachParallel(b.Hosts, func(n string) error {
			for _, c := range b.Commands {
				for begin, words := range extra {
					if strings.HasPrefix(c, begin) && n == "db1" {
						c += words
					}
				}
				_, err := h.Run(inTime(t), n, c)
				if err != nil {
					return fmt.Errorf("docs/install.md, line %d: %w", b.Line, err)
				}
				t.Logf("%s# %s", n, c)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d commands, %.0f s", typed, time.Since(began).Seconds())
	if typed > 10 {
		t.Errorf("the page has people type %d commands, which are more than ten", typed)
	}
}

// TestThePage: what the installation page says makes a cluster of what people have.
func TestThePage(t *testing.T) {
	t.Run("empty", func(t *testing.T) {
		serves(t, shared(t)) // which is made so
	})

	t.Run("data", func(t *testing.T) {
		h := hosts(t, systemd.Trixie, nodes...)
		on(t, h, "db1", `mariadb -e "CREATE DATABASE old; CREATE TABLE old.t (id INT PRIMARY KEY); INSERT INTO old.t VALUES (1), (2)"`)
		follow(t, h, map[string]string{"baton setup": " --restart-server"})
		serves(t, h)
		for _, n := range nodes {
			if got := on(t, h, n, `mariadb -Ne "SELECT COUNT(*) FROM old.t"`); got != "2\n" {
				t.Errorf("%s has %q rows of what was there before", n, got)
			}
		}
		c := clients(t, h, systemd.VirtualAddress)
		on(t, h, steady(t, h), upgradeServer)
		kept(t, h, c)
	})

	t.Run("replicating", func(t *testing.T) {
		h := hosts(t, systemd.Bookworm, nodes...)
		replicate(t, h)
		c := clients(t, h, h.Address("db1"))
		server := on(t, h, "db1", "pidof mariadbd")
		follow(t, h, nil)
		j, primary := kept(t, h, c)
		unfailing(t, j)
		failed := load.CountFailures(j, 0)
		delete(failed, load.Timeout) // these clients wait for half a second only
		if primary != "db1" || len(failed) > 0 {
			t.Errorf("the primary is %s, and writes failed: %v", primary, failed)
		}
		if now := on(t, h, "db1", "pidof mariadbd"); now != server {
			t.Error("the primary's server was restarted")
		}
		serves(t, h)
	})
}

// replicate sets a replication up, as people have it who read the server's manual.
func replicate(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	all(t, func(n string) error {
		_, err := h.Run(inTime(t), n, `printf '[mariadbd]\nserver_id = `+n[2:]+`\nlog_bin = mysql-bin\nlog_slave_updates = ON\nbind_address = *\n' >/etc/mysql/mariadb.conf.d/60-replication.cnf
			systemctl restart mariadb`)
		return err
	})
	ask(t, h, "db1", "CREATE USER repl@'10.0.0.%' IDENTIFIED BY 'of-the-replicas'; GRANT REPLICATION SLAVE ON *.* TO repl@'10.0.0.%'")
	for _, n := range nodes[1:] {
		ask(t, h, n, "SET GLOBAL read_only = 1; CHANGE MASTER TO MASTER_HOST='10.0.0.11', MASTER_USER='repl', MASTER_PASSWORD='of-the-replicas', MASTER_USE_GTID=slave_pos; START SLAVE")
	}
	if err := h.CreateAppSchemaAndUser(inTime(t), "db1"); err != nil {
		t.Fatal(err)
	}
}
