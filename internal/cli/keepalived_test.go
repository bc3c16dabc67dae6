package cli

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// vrrpHost is a network namespace with a fake agent and a real keepalived.
type vrrpHost struct {
	t          *testing.T
	name       string // name of the namespace
	dir        string
	agent      *apitest.Cluster
	keepalived *exec.Cmd
	output     bytes.Buffer
}

func (h *vrrpHost) becomePrimary() { h.agent.SetObservation(public.HostObservation{}) }

func (h *vrrpHost) becomeReplica() {
	h.agent.SetObservation(public.HostObservation{NotPrimary: "the other one is primary"})
}

// hasAddress reports whether the address is configured on the host's interface.
func (h *vrrpHost) hasAddress(address string) bool {
	h.t.Helper()
	out, err := exec.Command("ip", "-n", h.name, "-o", "addr", "show", "dev", "eth0").CombinedOutput()
	if err != nil {
		h.t.Fatalf("ip addr in %s: %v: %s", h.name, err, out)
	}
	return strings.Contains(string(out), " "+address+"/")
}

func mustRun(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// newVRRPHosts creates two hosts connected by a veth pair, each running keepalived with the output
// of `baton config keepalived`.
func newVRRPHosts(t *testing.T) [2]*vrrpHost {
	t.Helper()
	testsuite.RequireRoot(t)
	keepalived := endpointtest.FindProgram(t, "keepalived")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	// keepalived refuses to run a script from a directory that other users can write to.
	base, err := os.MkdirTemp("/run", "baton-vrrp-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(base) })
	program := filepath.Join(base, "baton") // the test binary also acts as baton; see TestMain
	mustRun(t, "cp", self, program)
	var hosts [2]*vrrpHost
	for i := range hosts {
		h := &vrrpHost{t: t, name: fmt.Sprintf("cli-%d-%d", os.Getpid(), i+1), dir: filepath.Join(base, fmt.Sprint(i+1))}
		if err := os.Mkdir(h.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("ip", "netns", "add", h.name).CombinedOutput(); err != nil {
			testsuite.SkipMissing(t, testsuite.Capabilities, "needs the right to make network namespaces: %s", out)
		}
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", h.name).Run() })
		hosts[i] = h
	}

	mustRun(t, "ip", "-n", hosts[0].name, "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", hosts[1].name)
	for i, h := range hosts {
		mustRun(t, "ip", "-n", h.name, "addr", "add", fmt.Sprintf("10.77.0.%d/24", 11+i), "dev", "eth0")
		mustRun(t, "ip", "-n", h.name, "link", "set", "lo", "up")
		mustRun(t, "ip", "-n", h.name, "link", "set", "eth0", "up")
	}

	for i, h := range hosts {
		c, found := config.Parse(filepath.Join(h.dir, "baton.yaml"), fmt.Appendf(nil, `node: db%d
cluster: shop
run_dir: %s
nodes: [{name: db1, address: 10.77.0.11}, {name: db2, address: 10.77.0.12}, {name: w1, role: witness, address: 10.77.0.20}]
server: {password_file: a, replication: {password_file: r}, probe: {password_file: p}}
`, i+1, h.dir))

		if c == nil {
			t.Fatal(found)
		}
		h.agent = apitest.Start(t, c.SocketPath(), apitest.HealthyCluster())
		h.becomeReplica()
		text, err := c.KeepalivedConfig(config.KeepalivedOptions{
			Addresses: []netip.Prefix{netip.MustParsePrefix("10.77.0.60/24"), netip.MustParsePrefix("fd77::60/64")},
			Interface: "eth0", RouterID: 60, AdvertInterval: 100 * time.Millisecond, Program: program})
		if err != nil {
			t.Fatal(err)
		}
		conf := filepath.Join(h.dir, "keepalived.conf")
		if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		mustRun(t, "ip", "netns", "exec", h.name, keepalived, "-t", "-f", conf)
		h.start(keepalived, conf)
	}

	return hosts
}

func (h *vrrpHost) start(keepalived, conf string) {
	h.t.Helper()
	h.keepalived = exec.Command("ip", "netns", "exec", h.name, keepalived, "--dont-fork",
		"--log-console", "--vrrp", "--use-file="+conf,
		"--pid="+filepath.Join(h.dir, "keepalived.pid"), "--vrrp_pid="+filepath.Join(h.dir, "vrrp.pid"))
	h.keepalived.Stdout, h.keepalived.Stderr = &h.output, &h.output

	// The check script is this test binary. Under the race detector it would otherwise sleep at
	// exit until keepalived's timeout.
	h.keepalived.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0")
	h.keepalived.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if err := h.keepalived.Start(); err != nil {
		h.t.Fatal(err)
	}
	dead := make(chan struct{})
	go func() { _ = h.keepalived.Wait(); close(dead) }()
	h.t.Cleanup(func() {
		_ = h.keepalived.Process.Signal(syscall.SIGTERM)
		select {
		case <-dead:
		case <-time.After(10 * time.Second):
		}
		_ = syscall.Kill(-h.keepalived.Process.Pid, syscall.SIGKILL)
		<-dead
	})
}

func TestKeepalived_MovesVIPWithPrimary(t *testing.T) {
	hosts := newVRRPHosts(t)
	db1, db2 := hosts[0], hosts[1]
	await := func(what string, cond func() bool) {
		t.Helper()
		again := time.NewTicker(20 * time.Millisecond)
		defer again.Stop()
		for limit := time.After(time.Minute); !cond(); {
			select {
			case <-again.C:
			case <-limit:
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}

	only := func(has, hasNot *vrrpHost) func() bool {
		return func() bool {
			return has.hasAddress("10.77.0.60") && has.hasAddress("fd77::60") && !hasNot.hasAddress("10.77.0.60") && !hasNot.hasAddress("fd77::60")
		}
	}

	db1.becomePrimary()
	await("the primary has both addresses", only(db1, db2))
	db1.becomeReplica()
	db2.becomePrimary()
	await("the new primary has them", only(db2, db1))
	db2.becomeReplica()
	await("no host has them while there is no primary",
		func() bool { return !db1.hasAddress("10.77.0.60") && !db2.hasAddress("10.77.0.60") })
}
