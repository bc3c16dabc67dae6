package e2e_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/monitor/timeline"
	drills "github.com/baton-db/baton/internal/ops/drill"
	"github.com/baton-db/baton/internal/platform/proc"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestADrillShowsWhatAnApplicationLivesThrough: the role moves, the application's page and
// the way to the database are out and come back, clients are found again, and all is mended.
func TestADrillShowsWhatAnApplicationLivesThrough(t *testing.T) {
	l := up(t, lab.Options{Flavor: config.MariaDB, Rewind: true}) // a host that was cut off comes back by itself
	page := application503(t, l)
	for _, fault := range []string{"switchover", "kill-server", "hang-server", "cut-network"} {
		t.Run(fault, func(t *testing.T) {
			if err := l.WaitSteady(inTime(t)); err != nil {
				t.Fatal(err)
			}
			clients, err := l.Load.Start(inTime(t), load.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer clients.Stop()
			if err := clients.UntilEach(inTime(t), clients.Now()); err != nil {
				t.Fatal(err)
			}

			old, html := primaryOf(t, l), filepath.Join(t.TempDir(), "drill.html")
			words := []string{"--health", page, "--fault", fault, "--for", "15s", "--report", html, "-o", "json"}
			if fault == "kill-server" { // the others ask whether the server takes writes
				words = append(words, "--write", "REPLACE INTO app.writes VALUES (0, 0, 0, 0)")
			}
			out, err := drillOn(inTime(t), l, old, words...).Output()
			var r drills.Report
			if wrong := json.Unmarshal(out, &r); err != nil || wrong != nil {
				t.Fatalf("%v, %v: %s", complaintOf(err), wrong, out)
			}
			t.Log(r.Text(timeline.TextRenderer{}))
			checkDrill(t, r, old)
			text, err := os.ReadFile(html)
			if err != nil || !bytes.Contains(text, []byte("<svg")) || !bytes.Contains(text, []byte("app@10.77.")) {
				t.Errorf("the page for people: %v: %s", err, text)
			}
			if err := l.Settle(inTime(t)); err != nil {
				t.Error(err)
			}
		})
	}
}

func checkDrill(t *testing.T, r drills.Report, old string) {
	t.Helper()
	if string(r.From) != old || r.To == r.From || len(r.Switches) == 0 || len(r.Problems) > 0 || len(r.Watched) != 2 {
		t.Errorf("from %s to %s in %d switches, with %v and %v", r.From, r.To, len(r.Switches), r.Problems, r.Watched)
	}
	for _, w := range r.Watched {
		// On a busy machine an outage may be no longer than what is usual there.
		seen := w.Out > 0 || len(w.Errors) > 0
		if w.Answered == 0 || w.Longest <= 0 || r.Fault != "switchover" && !seen {
			t.Errorf("of %s: %+v", w.Name, w)
		}
	}
	if len(r.Clients) == 0 {
		t.Errorf("nobody was connected: %s", r.ClientsWhy)
	}
	for _, c := range r.Clients {
		if c.Missing || c.Back == nil || c.Before == 0 || c.After == 0 {
			t.Errorf("client %+v", c)
		}
	}
}

// TestADrillThatIsKilledLeavesNothingBroken: the agent of the primary would hang for ten
// minutes, and nobody but the drill's own process would ever wake it.
func TestADrillThatIsKilledLeavesNothingBroken(t *testing.T) {
	l := shared(t, config.MariaDB)
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	old := primaryOf(t, l)
	agent, err := proc.FindBySocket(inTime(t), l.ControlSocket(old))
	if err != nil {
		t.Fatal(err)
	}
	cmd := drillOn(inTime(t), l, old, "--fault", "hang-agent", "--for", "10m")
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hangs := func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", agent.PID))
		return err == nil && strings.Contains(string(stat), ") T ")
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for !hangs() {
		select {
		case err := <-ended:
			t.Fatalf("the drill ended before anything was broken: %v: %s", err, complaint.String())
		case <-time.After(10 * time.Millisecond):
		}
	}

	anotherServes(t, l, old)
	if !hangs() {
		t.Error("the agent is awake before anybody was to wake it")
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-ended
	err = lab.Until(inTime(t), "the agent goes on", func(context.Context) error {
		if hangs() {
			return fmt.Errorf("process %v is stopped; the drill said %s", agent, complaint.String())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Settle(inTime(t)); err != nil {
		t.Error(err)
	}
	if now, err := proc.FindBySocket(inTime(t), l.ControlSocket(old)); err != nil || now != agent {
		t.Errorf("the agent was %v and is %v, %v", agent, now, err)
	}
}

// drillOn is a drill on one of the lab's hosts, over the virtual address.
func drillOn(ctx context.Context, l *lab.Lab, node string, words ...string) *exec.Cmd {
	args := append([]string{"netns", "exec", l.Network.Namespace(node), rig.binary, "drill", "--config", l.ConfigFile(node),
		"--cluster", "shop", "--yes", "--connect", virtual(l), "--user", "app"}, words...)
	cmd := exec.CommandContext(ctx, "ip", args...)
	cmd.Env = append(os.Environ(), "MYSQL_PWD="+l.Secrets.App)
	return cmd
}

func virtual(l *lab.Lab) string { return fmt.Sprintf("%s:%d", l.Addresses()[0], lab.Port) }

func complaintOf(err error) string {
	if exit, is := err.(*exec.ExitError); is {
		return fmt.Sprintf("%v: %s", err, exit.Stderr)
	}
	return fmt.Sprint(err)
}

// application503 is a web server on a client's host that answers with an error while it does
// not get an answer at the virtual address, and once for each connection that it has lost: so
// an outage shows there however short it was. It returns the URL of its health page.
func application503(t *testing.T, l *lab.Lab) string {
	t.Helper()
	const host, at = "cl2", "10.77.0.101:8080"
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr, c.Logger = "app", l.Secrets.App, "tcp", virtual(l), &mysql.NopLogger{}
	c.CheckConnLiveness = false
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return l.Network.DialContext(ctx, host, network, address)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	database := sql.OpenDB(connector)
	t.Cleanup(func() { _ = database.Close() })

	listener, err := l.Network.Listen(host, at)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		conn, err := database.Conn(ctx) // the pool's own ping would try another connection
		if err == nil {
			defer conn.Close()
			err = conn.PingContext(ctx)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})}
	go server.Serve(listener) //nolint:errcheck // it ends with the test
	t.Cleanup(func() { _ = server.Close() })
	return "http://" + at + "/health"
}
