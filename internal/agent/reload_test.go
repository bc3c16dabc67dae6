package agent

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/nodewatch"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const reloadFile = `node: db1
cluster: shop
profile: fast
data_dir: DIR/data
run_dir: DIR/run
nodes:
  - {name: db1, role: data, address: 10.77.0.11}
  - {name: db2, role: data, address: 10.77.0.12}
  - {name: w1, role: witness, address: 10.77.0.20}
server:
  password_file: secret
  replication: {password_file: secret}
  probe: {password_file: secret}
`

// TestReload_HandlesConfigChangesOnSIGHUP checks the effect of SIGHUP for several changes to the configuration file.
func TestReload_HandlesConfigChangesOnSIGHUP(t *testing.T) {
	for name, tt := range map[string]struct {
		old, new string // text to replace in the file
		check    func(cluster.Settings) bool
		log      []string // expected log output
		err      string
	}{
		"a preference changes": {"address: 10.77.0.12}", "address: 10.77.0.12, prefer: 7}",
			func(s cluster.Settings) bool { n, _ := s.Node("db2"); return n.Preference == 7 },
			[]string{"nodes[db2].prefer: 0 becomes 7", "line=8"}, ""},
		"a limit changes": {"cluster: shop", "cluster: shop\ntiming: {hang: 2s}",
			func(s cluster.Settings) bool { return s.HangTimeout == 2*time.Second }, []string{"timing.hang: 1s becomes 2s"}, ""},
		"a key that needs a restart is logged, and the rest is applied": {"cluster: shop",
			"cluster: shop\ntiming: {hang: 2s, lease: 900ms}",
			func(s cluster.Settings) bool {
				return s.HangTimeout == 2*time.Second && s.Lease == 750*time.Millisecond
			},
			[]string{"timing.hang: 1s becomes 2s", "NOT changed",
				"timing.lease: 750ms becomes 900ms: this key cannot be reloaded: restart the agent"}, ""},
		"a misspelt key changes nothing": {"cluster: shop", "cluster: shop\ntiming: {hang: 2s, lese: 1s}",
			func(s cluster.Settings) bool { return s.HangTimeout == time.Second }, nil, "lese"},
		"a missing password changes nothing": {"probe: {password_file: secret}",
			"probe: {password_file: nowhere}\ntiming: {hang: 2s}",
			func(s cluster.Settings) bool { return s.HangTimeout == time.Second }, nil, "nowhere"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := testsuite.ShortTempDir(t)
			file := filepath.Join(dir, "baton.yaml")
			write := func(path, text string) {
				t.Helper()
				if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write(filepath.Join(dir, "secret"), "secret\n")
			write(file, reloadFile)
			c, found := config.Load(file)
			if err := found.Err(); err != nil {
				t.Fatal(err)
			}
			var log bytes.Buffer
			var reloaded *config.Config
			env := &environment{platform: localPlatform(), Config: c, Log: slog.New(slog.NewTextHandler(&log, nil)), settings: c.ProtocolSettings(), events: make(chan loopEvent, 16)}
			a := &Agent{environment: env, restarter: &restarter{environment: env}, reloader: &configReloader{environment: env,
				onReloaded: func(c *config.Config) { reloaded = c }, watcherUpdates: make(chan []*nodewatch.Watcher, 1)}}
			if err := a.activateConfig(c); err != nil {
				t.Fatal(err)
			}
			write(file, strings.Replace(reloadFile, tt.old, tt.new, 1))

			err := a.newSettingsApplier().Reload()
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("error %v, want one about %q", err, tt.err)
				}
				if a.activeConfig().Config != c || len(a.events) != 0 || len(a.reloader.watcherUpdates) != 0 || reloaded != nil {
					t.Error("a change was applied despite the error")
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, w := range tt.log {
				if !strings.Contains(log.String(), w) {
					t.Errorf("the log does not contain %q:\n%s", w, &log)
				}
			}
			l := &mainLoop{node: node.Node{Configuration: node.Configuration{Settings: c.ProtocolSettings()}}}
			(<-a.events)(l)
			if !tt.check(a.activeConfig().Settings) || !tt.check(l.node.Settings) {
				t.Errorf("the active settings are %+v, and the loop has %+v", a.activeConfig().Settings, l.node.Settings)
			}
			if len(<-a.reloader.watcherUpdates) != 1 || reloaded != a.activeConfig().Config {
				t.Error("the watchers were not replaced, or Reloaded was not called")
			}
		})
	}
}
