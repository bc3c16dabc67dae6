package preflight

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
)

func parseServiceConfig(t *testing.T, more string) *config.Config {
	t.Helper()
	cfg, found := config.Parse("baton.yaml", []byte(`node: lb1
cluster: edge
nodes: [{name: lb1, address: 10.77.0.11}, {name: lb2, address: 10.77.0.12}, {name: w1, role: witness, address: 10.77.0.20}]
`+more))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// wantFindingsWith verifies that the findings contain the given texts, one each and in order.
func wantFindingsWith(t *testing.T, found config.Findings, want ...string) {
	t.Helper()
	for i, text := range want {
		if len(found) != len(want) || !strings.Contains(found[i].String(), text) {
			t.Errorf("want %d findings, and %q in number %d:\n%s", len(want), text, i+1, found)
		}
	}
}

func TestCheckService_ReportsListeners(t *testing.T) {
	cfg := parseServiceConfig(t, "service: {ports: [80, 81, 82, 83]}\naddresses: [{address: 10.77.0.60, interface: eth0}]\n")
	const (
		bindsVIP   = "warning: service.ports[1]: the service binds the VIP 10.77.0.60:81 itself"
		ownAddress = "baton.yaml:4: service.ports[2]: nothing on this host listens for clients of 10.77.0.60:82"
		noListener = "baton.yaml:4: service.ports[3]: nothing on this host listens for clients of 10.77.0.60:83"
	)
	runInTestNamespace(t, func() error {
		for _, address := range []string{"0.0.0.0:80", "10.77.0.60:81", "10.77.0.11:82"} {
			l, err := net.Listen("tcp4", address)
			if err != nil {
				return err
			}
			defer l.Close()
		}
		wantFindingsWith(t, CheckService(t.Context(), cfg), bindsVIP, ownAddress, noListener)
		if err := os.WriteFile("/proc/sys/net/ipv4/ip_nonlocal_bind", []byte("1"), 0); err != nil {
			return err
		}
		wantFindingsWith(t, CheckService(t.Context(), cfg), ownAddress, noListener)
		return nil
	})
}

func TestCheckService_RunsEachCheckOnce(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	runs := t.TempDir() + "/runs"
	cfg := parseServiceConfig(t, fmt.Sprintf(`service:
  ports: [%d]
  checks:
    - {name: open, tcp: "%s", timeout: 1m}
    - {name: closed, http: "http://127.0.0.1:%[3]d/"}
    - {name: script, command: [sh, -c, "echo run >>%[4]s; echo no workers; exit 3"], timeout: 1m}
    - {name: query, prometheus: {url: "http://127.0.0.1:%[3]d", query: up, below: 1}}
`, l.Addr().(*net.TCPAddr).Port, l.Addr(), closedPort, runs))
	wantFindingsWith(t, CheckService(t.Context(), cfg), "baton.yaml:5: service.ports[0]: nothing on this host listens",
		"baton.yaml:8: service.checks[1]: check closed fails", "no workers", "warning: service.checks[3]: check query has no result")
	if got, _ := os.ReadFile(runs); string(got) != "run\n" {
		t.Errorf("the script wrote %q, want one run", got)
	}
}
