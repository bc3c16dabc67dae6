package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/db/drivers"
)

// host is a host with a real server; systemd is made up.
type host struct {
	*plan
	t      *testing.T
	server *dbtest.Server
	asked  []string // of systemd
	said   []string
}

// newHost has the files of a cluster whose first node it is. The arguments are its
// server's, after the flavor if that is MySQL.
func newHost(t *testing.T, change func(*generate.Options), args ...string) *host {
	t.Helper()
	dir := t.TempDir()
	flavor := config.MariaDB
	if slices.Contains(args, config.MySQL) {
		flavor, args = config.MySQL, args[1:]
	}
	h := &host{t: t, server: dbtest.Start(t, dbtest.Options{ID: 1, Flavor: flavor,
		Args: append(args, "--bind-address=*")})}
	o := generate.Options{Flavor: flavor, Dir: filepath.Join(dir, "shop"), Cluster: "shop", Socket: h.server.Socket,
		IssueCertificates: issue, SQL: accounts, Unit: "mariadb"}
	for i, name := range []cluster.NodeName{"db1", "db2", "db3"} {
		o.Nodes = append(o.Nodes, config.Node{Name: name, Address: netip.AddrFrom4([4]byte{127, 0, 0, byte(i + 1)})})
	}
	if change != nil {
		change(&o)
	}
	if _, found := generate.Init(o); len(found.Errors()) > 0 {
		t.Fatal(found.Err())
	}
	file := filepath.Join(o.Dir, "db1", "baton.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("  #port: 3306"), fmt.Appendf(nil, "  port: %d", h.server.Port), 1)
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	etc, options := filepath.Join(dir, "etc"), filepath.Join(dir, "mariadb.conf.d")
	for _, d := range []string{etc, options} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	h.plan = &plan{
		Options: Options{From: filepath.Join(dir, "shop", "db1"), Config: filepath.Join(etc, "baton.yaml"),
			Say: func(s string) { h.said = append(h.said, s) }},
		systemctl: func(_ context.Context, words ...string) (string, error) {
			h.asked = append(h.asked, strings.Join(words, " "))
			return "", nil
		},
		agents:     func() ([]int, error) { return nil, nil }, // others of this machine are none of this host's
		optionDirs: map[string][]string{config.MariaDB: {options}, config.MySQL: {options}},
		shipped:    filepath.Join(dir, "shipped"), units: filepath.Join(dir, "units"),
		defaultConfig: filepath.Join(etc, "baton.yaml"),
	}
	h.editServerOptions(func(text string) string { return text + "!includedir " + options + "\n" })

	if flavor == config.MySQL {
		h.Client = h.server.ToolPath("mysql")
	}
	return h
}

func issue(name string, nodes []config.Node) (generate.Certificates, error) {
	authority, err := pki.NewAuthority(name, time.Now())
	if err != nil {
		return generate.Certificates{}, err
	}
	c := generate.Certificates{CA: authority.KeyPair().Cert, CAKey: authority.KeyPair().Key,
		Nodes: map[cluster.NodeName]generate.KeyPair{}}
	for _, n := range nodes {
		p, err := authority.Issue(string(n.Name), []netip.Addr{n.Address}, time.Now())
		if err != nil {
			return c, err
		}
		c.Nodes[n.Name] = generate.KeyPair(p)
	}
	return c, nil
}

func accounts(a generate.Accounts) (string, error) {
	driver, err := drivers.ForFlavor(a.Flavor)
	if err != nil {
		return "", err
	}
	wanted := db.Accounts{Agent: db.Account(a.Agent), Replication: db.Account(a.Replication), Probe: db.Account(a.Probe)}
	for _, n := range a.Nodes {
		wanted.ClientHosts = append(wanted.ClientHosts, n.Address.String())
	}
	return driver.Privileges.AccountScript(wanted), nil
}

// again forgets what was found, as the next command does.
func (h *host) again() (Result, config.Findings) {
	h.t.Helper()
	h.plan.steps, h.plan.cfg, h.said, h.asked = nil, nil, nil, nil
	r, found, err := run(h.t.Context(), h.plan)
	if err != nil {
		h.t.Fatalf("%v (after %q)", err, h.said)
	}
	return r, found
}

func (h *host) refuses(want ...string) {
	h.t.Helper()
	before := h.files()
	_, found := h.again()
	var all []string
	for _, f := range found.Errors() {
		all = append(all, f.String())
	}
	text := strings.Join(all, "\n")
	for _, w := range want {
		if !strings.Contains(text, w) {
			h.t.Errorf("it says %q, without %q", text, w)
		}
	}

	if len(want) != len(all) {
		h.t.Errorf("%d findings, want %d: %s", len(all), len(want), text)
	}
	if len(h.said) > 0 || !slices.Equal(before, h.files()) {
		h.t.Errorf("something was changed: %q, %q before, %q now", h.said, before, h.files())
	}
}

func (h *host) files() (all []string) {
	all, _ = filepath.Glob(filepath.Join(filepath.Dir(filepath.Dir(h.Config)), "[em]*", "*"))
	return all
}

// The server checks passwords, as many do.
func TestARunningServerWithDataIsSetUpWithoutARestart(t *testing.T) {
	h := newHost(t, nil, "--plugin-load-add=simple_password_check", "--simple-password-check-minimal-length=16")
	if got := h.server.QueryValue(t, "SELECT plugin_status FROM information_schema.plugins WHERE plugin_name = 'simple_password_check'"); got != "ACTIVE" {
		t.Fatalf("the plugin that checks passwords is %s", got)
	}
	h.server.Exec(t, "SET GLOBAL read_only = OFF", "CREATE DATABASE shop", "SET GLOBAL sync_binlog = 0",
		"SET GLOBAL gtid_strict_mode = OFF")
	started := h.server.PID()
	position := h.server.QueryValue(t, "SELECT @@gtid_binlog_pos")

	h.DryRun = true
	planned, found := h.again()
	if len(found.Errors()) > 0 || len(h.files()) > 0 {
		t.Fatalf("a dry run finds %v and leaves %q", found, h.files())
	}
	h.DryRun = false
	done, _ := h.again()
	if !slices.Equal(planned.Steps, done.Steps) {
		t.Errorf("it did %q, and had said %q", done.Steps, planned.Steps)
	}
	if h.server.PID() != started || h.server.QueryValue(t, "SELECT @@read_only") != "0" {
		t.Error("clients could not go on writing")
	}
	if got := h.server.QueryValue(t, "SELECT CONCAT(@@sync_binlog, @@gtid_strict_mode)"); got != "1ON" {
		t.Errorf("sync_binlog and gtid_strict_mode are %s", got)
	}
	if now := h.server.QueryValue(t, "SELECT @@gtid_binlog_pos"); now != position {
		t.Errorf("replicas would hear of the accounts: %s, then %s", position, now)
	}
	cfg, found := config.Load(h.Config)
	if found.Err() != nil {
		t.Fatal(found)
	}
	passwords, _ := cfg.Passwords()
	h.server.Client(t, "baton_probe", passwords.Probe.Reveal())
	if !slices.Contains(h.asked, "enable --now baton.service") {
		t.Errorf("the agent was not started: %q", h.asked)
	}
	text, err := os.ReadFile(filepath.Join(h.optionDirs[config.MariaDB][0], "zz-baton.cnf"))
	if err != nil || !strings.Contains(string(text), "\nread_only = ON ") ||
		!strings.Contains(string(text), "\nloose_init_rpl_role = SLAVE ") {
		t.Errorf("the option file says %s (%v)", text, err)
	}
	if strings.Contains(string(text), "\nlog_bin") {
		t.Errorf("the binary log would go on under another name: %s", text)
	}

	again, _ := h.again()
	if slices.ContainsFunc(again.Steps, func(s string) bool {
		return strings.Contains(s, "option") ||
			strings.Contains(s, "put ")
	}) {
		t.Errorf("what was done is done again: %q", again.Steps)
	}
}

// TestAccountsAreMadeWhileTheServerMendsItsOwnTables: it does that in the background after it
// was installed or restored, and each may wait for a lock of the other.
func TestAccountsAreMadeWhileTheServerMendsItsOwnTables(t *testing.T) {
	h := newHost(t, nil)
	h.server.ExecUnlogged(t, "GRANT ALL ON *.* TO 'mending'@'%' IDENTIFIED BY 'mending'")
	mending, err := h.server.Client(t, "mending", "mending").Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer mending.Close()
	if _, err := mending.ExecContext(t.Context(), "LOCK TABLES mysql.procs_priv WRITE"); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, _, err := run(t.Context(), h.plan)
		done <- err
	}()
	tries := map[string]bool{}
	dbtest.WaitUntil(t, func() bool {
		tries[h.server.QueryValue(t, "SELECT MAX(id) FROM information_schema.processlist WHERE info LIKE 'CREATE USER%'")] = true
		delete(tries, "")
		return len(tries) > 1
	}, func() string { return "it lets the lock go and tries again" })

	if _, err := mending.ExecContext(t.Context(), "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("%v (after %q)", err, h.said)
	}
}

// TestAServerOfAnotherUnitHandsItsRoleOver: hosts with several servers have one for each.
func TestAServerOfAnotherUnitHandsItsRoleOver(t *testing.T) {
	h := newHost(t, func(o *generate.Options) { o.Unit = "mariadb@shop" })
	const conf = "mariadb.service.d/baton.conf"
	if err := os.MkdirAll(filepath.Dir(filepath.Join(h.shipped, conf)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(h.shipped, conf), []byte("[Service]\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	h.again()
	text, err := os.ReadFile(filepath.Join(h.units, "mariadb@shop.service.d/baton.conf"))
	if err != nil || directives(text) != "[Service]\n[Unit]\nAfter=baton.service\n" || !slices.Contains(h.asked, "daemon-reload") {
		t.Errorf("it has %q, %v; systemd was asked %q", text, err, h.asked)
	}
	if again, _ := h.again(); slices.ContainsFunc(again.Steps, func(s string) bool { return strings.Contains(s, "handed over") }) {
		t.Errorf("what was done is done again: %q", again.Steps)
	}
}

func TestAReplicaOfMySQLIsSetUpAsItIs(t *testing.T) {
	h := newHost(t, nil, config.MySQL, "--plugin-load-add=validate_password.so", "--validate-password-policy=MEDIUM")
	h.server.ExecUnlogged(t, "CREATE DATABASE shop")
	if h.server.QueryValue(t, "SELECT @@super_read_only") != "1" {
		t.Fatal("the server is to be read-only before")
	}
	if done, found := h.again(); len(found.Errors()) > 0 || len(done.Steps) == 0 {
		t.Fatalf("%q, %v", done.Steps, found.Errors())
	}
	if got := h.server.QueryValue(t, "SELECT CONCAT(@@super_read_only, @@gtid_executed)"); got != "1" {
		t.Errorf("super_read_only and what replicas would hear of are %q", got)
	}
	if got := h.server.QueryValue(t, "SELECT plugin_status FROM information_schema.plugins WHERE plugin_name = 'clone'"); got != "ACTIVE" {
		t.Errorf("the clone plugin is %q", got)
	}
	if got := h.server.QueryValue(t, "SELECT GROUP_CONCAT(privilege_type) FROM information_schema.user_privileges WHERE grantee LIKE '%baton\\'@\\'localhost%' AND privilege_type IN ('SET_ANY_DEFINER', 'SET_USER_ID')"); got == "NULL" {
		t.Error("the agent lacks the privilege that MySQL 8.0 calls SET_USER_ID, and later ones SET_ANY_DEFINER")
	}
}

func TestWhatStandsInTheWayIsSaidAtOnce(t *testing.T) {
	t.Run("a server with data that needs a restart, and another cluster's files", func(t *testing.T) {
		h := newHost(t, nil, "--skip-log-bin")
		h.server.Exec(t, "SET GLOBAL read_only = OFF", "CREATE DATABASE shop")
		if err := os.WriteFile(h.Config, []byte("cluster: other\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		h.refuses("baton.yaml: it is there already, and is another one", "needs a restart for log_bin",
			"it would start without log_bin = mysql-bin, because")
	})

	t.Run("a server of another flavor", func(t *testing.T) {
		h := newHost(t, func(o *generate.Options) { o.Flavor = config.MySQL })
		h.refuses("not mysql; make the cluster's files anew with --flavor mariadb")
	})
	t.Run("a server that is down, and no unit", func(t *testing.T) {
		h := newHost(t, nil)
		h.server.Stop(t)
		h.systemctl = func(context.Context, ...string) (string, error) { return "", errors.New("no such unit") }
		h.refuses("its administrator cannot ask it", "baton.service: systemd does not know it",
			"mariadb.service: systemd does not know the server's unit")
	})

	t.Run("files of other hosts", func(t *testing.T) {
		h := newHost(t, func(o *generate.Options) {
			for i := range o.Nodes {
				o.Nodes[i].Address = netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)})
			}
		})
		h.refuses("198.51.100.1 is no address of this host")
		h.From = filepath.Dir(h.From)
		h.refuses("this host has none of the addresses of db1 (198.51.100.1), db2 (198.51.100.2), db3 (198.51.100.3)")
	})

	t.Run("no such directory", func(t *testing.T) {
		h := newHost(t, nil)
		h.From = filepath.Join(t.TempDir(), "nothing")
		h.refuses("there is no baton.yaml in it")
	})
}

// TestTheAccountsOfNodesThatAreGoneAreRemoved, and nobody else's.
func TestTheAccountsOfNodesThatAreGoneAreRemoved(t *testing.T) {
	h := newHost(t, nil)
	h.again()
	h.server.ExecUnlogged(t, "CREATE USER baton_repl@'127.0.0.8'", "CREATE USER baton_repl@'127.0.0.9'", "CREATE USER app@'127.0.0.9'")
	position := h.server.QueryValue(t, "SELECT @@gtid_binlog_pos")
	if err := Accounts(t.Context(), h.Options, []netip.Addr{netip.MustParseAddr("127.0.0.9")}); err != nil {
		t.Fatal(err)
	}
	if got := h.server.QueryValue(t, "SELECT GROUP_CONCAT(user, host ORDER BY user) FROM mysql.user WHERE host IN ('127.0.0.8', '127.0.0.9')"); got != "app127.0.0.9,baton_repl127.0.0.8" {
		t.Errorf("there are %s", got)
	}
	if now := h.server.QueryValue(t, "SELECT @@gtid_binlog_pos"); now != position {
		t.Errorf("replicas would hear of it: %s, then %s", position, now)
	}
}
