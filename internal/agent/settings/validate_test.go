package settings

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// listenOnLoopback returns the port of a new listener.
func listenOnLoopback(t *testing.T, address string) int {
	t.Helper()
	l, err := net.Listen("tcp4", address+":0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

func TestValidate_RefusesPortsThatWouldStopRunningService(t *testing.T) {
	open, alsoOpen := listenOnLoopback(t, "127.0.0.1"), listenOnLoopback(t, "127.0.0.1")
	closed := listenOnLoopback(t, "127.0.0.9") // nothing listens on the node's address
	for name, tt := range map[string]struct {
		now       int
		next      string
		isRefused bool
	}{
		"new port has no listener":   {open, fmt.Sprintf("[%d, %d]", open, closed), true},
		"new port has a listener":    {open, fmt.Sprintf("[%d, %d]", open, alsoOpen), false},
		"service is already stopped": {closed, fmt.Sprintf("[%d, %d]", closed, open), false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := testsuite.ShortTempDir(t)
			file := filepath.Join(dir, "baton.yaml")
			if err := os.WriteFile(file, fmt.Appendf(nil, `node: lb1
cluster: edge
data_dir: %s
run_dir: %[1]s
nodes: [{name: lb1, address: 127.0.0.1}, {name: lb2, address: 127.0.0.2}, {name: w1, role: witness, address: 127.0.0.3}]
service: {ports: [%d]}
`, dir, tt.now), 0o600); err != nil {
				t.Fatal(err)
			}
			c, found := config.Load(file)
			if c == nil {
				t.Fatal(found)
			}
			text, err := c.SharedSettingsText()
			if err == nil {
				text, err = config.SetSharedKey(text, "service.ports", tt.next)
			}
			if err != nil {
				t.Fatal(err)
			}
			m := &Manager{opts: Options{ActiveConfig: func() *config.Config { return c }, CanRestart: true,
				RestartEndsBGPSessions: func(context.Context) (bool, error) { return false, nil }}}
			v := m.validate(t.Context(), config.Shared{Text: text})
			if refused := strings.Join(v.Refused, "\n"); len(v.Restart) == 0 || strings.Contains(refused, "nothing on this host listens") != tt.isRefused {
				t.Errorf("got %+v, want a refusal: %t", v, tt.isRefused)
			}
		})
	}
}
