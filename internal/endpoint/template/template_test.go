package template_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/template"
	"github.com/baton-db/baton/internal/platform/runcmd"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// fixture is a managed file with check and reload scripts. The reload script records what it loads.
type fixture struct {
	dir string
	o   template.Options
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	dir := t.TempDir()
	w := &fixture{dir: dir}
	w.o = template.Options{
		File: w.path("primary.conf"), StateFile: w.path("state/app.json"), Mode: 0o640, UID: -1, GID: -1,
		Timeout: time.Minute, Cluster: "shop",
		Text:         "primary {{.Primary.HostPort}}\n{{range .Replicas}}replica {{.HostPort}}\n{{end}}epoch {{.Epoch}}\n",
		CheckCommand: w.script("check", `! grep -q bad "$BATON_FILE" || { echo "line 1: bad"; exit 1; }`),
		ReloadCommand: w.script("reload", `cat "$BATON_FILE" >> `+w.path("loaded")+
			` && echo "$BATON_PRIMARY" >> `+w.path("reloads")),
		Servers: []tmpl.Server{testServer("db1", "10.77.0.11"), testServer("db2", "10.77.0.12")},
	}
	return w
}

func (w *fixture) path(name string) string { return filepath.Join(w.dir, name) }

func (w *fixture) script(name, text string) []string {
	path := w.path(name)
	if err := os.WriteFile(path, []byte("set -e\n"+text+"\n"), 0o600); err != nil {
		panic(err)
	}
	return []string{"sh", path}
}

func (w *fixture) read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(w.path(name))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return string(b)
}

func (w *fixture) open(t *testing.T) *template.Endpoint {
	t.Helper()
	e, err := template.Open("app", w.o)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func testServer(node, address string) tmpl.Server {
	return tmpl.Server{Node: cluster.NodeName(node), Address: netip.MustParseAddr(address), Port: 3306}
}

func targetAt(node string, epoch cluster.Epoch, address string) endpoint.Target {
	return endpoint.Target{Epoch: epoch, Node: cluster.NodeName(node),
		Addresses: []netip.Addr{netip.MustParseAddr(address)}, Port: 3306}
}

func db1Target() endpoint.Target { return targetAt("db1", 7, "10.77.0.11") }
func db2Target() endpoint.Target { return targetAt("db2", 8, "10.77.0.12") }

const db1Content = "primary 10.77.0.11:3306\nreplica 10.77.0.12:3306\nepoch 7\n"

func TestEndpoint_PassesSharedConformanceSuite(t *testing.T) {
	endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
		w := newFixture(t)
		return endpointtest.Subject{
			Endpoint: w.open(t), NewInstance: func() endpoint.Endpoint { return w.open(t) }, FirstTarget: db1Target(), SecondTarget: db2Target(),
			ChangeExternally: func(context.Context) error { return os.Remove(w.o.File) },
		}
	})
}

func TestSet_RendersFileWithPermissionsAndReloadsOnce(t *testing.T) {
	w := newFixture(t)
	for range 2 {
		if err := w.open(t).Set(t.Context(), db1Target()); err != nil { // the second call simulates a restarted agent
			t.Fatal(err)
		}
	}

	if got := w.read(t, "loaded"); got != db1Content || w.read(t, "primary.conf") != db1Content {
		t.Errorf("loaded: %s", got)
	}
	info, err := os.Stat(w.o.File)
	if err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	if left, err := filepath.Glob(w.path(".*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestSet_SetsFileOwner(t *testing.T) {
	testsuite.RequireRoot(t)
	w := newFixture(t)
	w.o.UID, w.o.GID = 65534, 65534
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(w.o.File)
	if err != nil {
		t.Fatal(err)
	}
	if s := info.Sys().(*syscall.Stat_t); s.Uid != 65534 || s.Gid != 65534 {
		t.Errorf("the file's owner is %d:%d", s.Uid, s.Gid)
	}
}

func TestSet_NoReloadWhenContentIsUnchanged(t *testing.T) {
	w := newFixture(t)
	w.o.Text = "{{.Primary.HostPort}}\n"
	e := w.open(t)
	for _, epoch := range []cluster.Epoch{7, 8} {
		target := db1Target()
		target.Epoch = epoch
		if err := e.Set(t.Context(), target); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := e.Observe(t.Context()); err != nil || got.Epoch != 8 || w.read(t, "reloads") != "db1\n" {
		t.Errorf("%+v, %v; reloads: %s", got, err, w.read(t, "reloads"))
	}
}

func TestSet_PreservesSymlink(t *testing.T) {
	w := newFixture(t)
	if err := os.WriteFile(w.path("real.conf"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("real.conf", w.o.File); err != nil {
		t.Fatal(err)
	}
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	if w.read(t, "real.conf") != db1Content {
		t.Error("the link was replaced")
	}
}

// Each case makes the change from db1 to db2 fail. Afterwards the file must have db1's content
// again, and that must be the last content loaded.
func TestSet_RollsBackWhenCheckOrReloadFails(t *testing.T) {
	for name, tt := range map[string]struct {
		injectFailure func(w *fixture)
		wantErr       string
		loaded        string
	}{
		"the check fails": {func(w *fixture) { w.o.Text = "bad\n" },
			"check: run sh: exit status 1: output: line 1: bad; the previous file was restored", db1Content},
		"the check hangs": {func(w *fixture) {
			w.o.CheckCommand,
				w.o.Timeout = w.script("check", "exec sleep 1000"), 50*time.Millisecond
		},
			"check: run sh: the command timed out and was killed (limit 50ms); the previous file was restored", db1Content},
		"the check is missing": {func(w *fixture) { w.o.CheckCommand = []string{"baton-no-such-program"} },
			"check: run baton-no-such-program: executable file not found in $PATH; the previous file was restored", db1Content},
		"the reload fails": {func(w *fixture) {
			w.o.ReloadCommand = w.script("reload", `cat "$BATON_FILE" >> `+w.path("loaded")+
				`; ! grep -q 'epoch 8' "$BATON_FILE" || { echo cannot; exit 2; }`)
		}, "reload: run sh: exit status 2: output: cannot; the previous file was restored",
			db1Content + "primary 10.77.0.12:3306\nreplica 10.77.0.11:3306\nepoch 8\n" + db1Content},
		"the rollback reload also fails": {func(w *fixture) { w.o.ReloadCommand = []string{"false"} },
			"reload: run false: exit status 1; the rollback also failed: reload the previous file: run false: exit status 1", db1Content},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture(t)
			if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
				t.Fatal(err)
			}
			tt.injectFailure(w)
			e := w.open(t)
			err := e.Set(t.Context(), db2Target())
			if err == nil || err.Error() != tt.wantErr {
				t.Errorf("got  %v\nwant %s", err, tt.wantErr)
			}
			if got := w.read(t, "primary.conf"); got != db1Content {
				t.Errorf("the file: %s", got)
			}
			if got := w.read(t, "loaded"); got != tt.loaded {
				t.Errorf("loaded: %s", got)
			}
			if got, err := e.Observe(t.Context()); err != nil || got.Node != "db1" {
				t.Errorf("Observe() = %s, %v", got, err)
			}
		})
	}
}

func TestSet_RemovesInvalidFileIfNoPreviousVersionExists(t *testing.T) {
	w := newFixture(t)
	w.o.Text = "bad\n"
	if err := w.open(t).Set(t.Context(), db1Target()); err == nil {
		t.Error("the invalid file was not rejected")
	}
	if _, err := os.Stat(w.o.File); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the rejected file still exists: %v", err)
	}
}

func TestSet_RevertsManualEdit(t *testing.T) {
	w := newFixture(t)
	e := w.open(t)
	if err := e.Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(w.o.File, []byte("primary 10.77.0.12:3306\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) {
		t.Errorf("Observe returned %v for an edited file, want ErrForeign", err)
	}
	if err := e.Set(t.Context(), db1Target()); err != nil || w.read(t, "loaded") != db1Content+db1Content {
		t.Errorf("%v; loaded: %s", err, w.read(t, "loaded"))
	}
}

// The agent crashed between writing the file and reloading it. The next agent must repeat all
// steps.
func TestSet_RepeatsReloadIfAgentCrashedAfterWritingFile(t *testing.T) {
	w := newFixture(t)
	if err := os.WriteFile(w.o.File, []byte(db1Content), 0o600); err != nil {
		t.Fatal(err)
	}
	e := w.open(t)
	if _, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) {
		t.Errorf("Observe returned %v for a file that was never loaded, want ErrForeign", err)
	}
	if err := e.Set(t.Context(), db1Target()); err != nil || w.read(t, "loaded") != db1Content {
		t.Errorf("%v; loaded: %s", err, w.read(t, "loaded"))
	}
}

// If the epoch ends during a reload, the previous file is restored.
func TestSet_RollsBackWhenCanceled(t *testing.T) {
	w := newFixture(t)
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	start := w.path("begun")
	if err := syscall.Mkfifo(start, 0o600); err != nil {
		t.Fatal(err)
	}
	w.o.ReloadCommand = w.script("reload", fmt.Sprintf(
		`if grep -q 'epoch 8' "$BATON_FILE"; then echo > %s; exec sleep 1000; fi; cat "$BATON_FILE" >> %s`, start,
		w.path("loaded")))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	e := w.open(t)
	go func() { done <- e.Set(ctx, db2Target()) }()
	if _, err := os.ReadFile(start); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) || errors.Is(err, runcmd.ErrTimeout) {
		t.Errorf("got %v", err)
	}
	if w.read(t, "loaded") != db1Content+db1Content || w.read(t, "primary.conf") != db1Content {
		t.Errorf("loaded: %s", w.read(t, "loaded"))
	}
}

func TestEndpoint_ReportsWriteAndTemplateErrors(t *testing.T) {
	w := newFixture(t)
	w.o.File = w.path("no/such/dir/primary.conf")
	if err := w.open(t).Set(t.Context(), db1Target()); err == nil || !strings.Contains(err.Error(), "write "+w.o.File) {
		t.Errorf("got %v", err)
	}
	if _, err := template.Open("app", template.Options{Text: "{{.Unknown}}"}); err == nil {
		t.Error("Open accepted a template that cannot be rendered")
	}
}
