package recipes

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const (
	databaseName = "db.example.org"
	oldAddress   = "192.0.2.11"
	newAddress   = "192.0.2.12" // the address of the host on which the hook runs
	nameServer   = "127.0.0.2"

	// isolatedVariable is set in the test process that has its own namespaces.
	isolatedVariable = "BATON_TEST_ISOLATED"
)

// TestDNSFlushHook_UpdatesRealCaches runs the hook through OpenSSH against each cache. The record has
// a TTL of an hour, and changes only after the first flush, like a record whose update is slow.
func TestDNSFlushHook_UpdatesRealCaches(t *testing.T) {
	for _, cache := range []string{"nscd", "systemd-resolved"} {
		t.Run(cache, func(t *testing.T) {
			h := enterApplicationHost(t)
			if h == nil {
				return
			}
			var remainingOldAnswers atomic.Int32
			remainingOldAnswers.Store(1 << 30)
			serveDNS(t, func() string {
				if remainingOldAnswers.Add(-1) >= 0 {
					return oldAddress
				}
				return newAddress
			})
			if cache == "nscd" {
				h.startNSCD(t)
			} else {
				h.startResolved(t)
			}

			endpointtest.WaitUntil(t, "the cache answers without asking the name server", func() bool {
				before := remainingOldAnswers.Load()
				return resolve() == oldAddress && remainingOldAnswers.Load() == before
			})
			h.allowHook(t, "0")
			if out, err := h.runHook(); err == nil || !strings.Contains(out, "still resolves to "+oldAddress) {
				t.Errorf("the hook does not report a record that never changes: %v: %s", err, out)
			}

			remainingOldAnswers.Store(1)
			if got := resolve() + " " + resolve(); got != oldAddress+" "+oldAddress {
				t.Fatalf("without the hook the name resolves to %s, so nothing is cached", got)
			}
			h.allowHook(t, "60")
			if out, err := h.runHook(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if got := resolve(); got != newAddress {
				t.Errorf("after the hook the name resolves to %q, want %s", got, newAddress)
			}
		})
	}
}

// applicationHost is a set of private mount, network and PID namespaces.
type applicationHost struct {
	programs string // the directory in which scripts/setup.sh unpacked the packages
	scripts  string // the directory of the example
	path     string // PATH with the unpacked programs
}

// home is the home directory of root on an applicationHost.
const home = "/run/home"

// enterApplicationHost runs the test again in new namespaces, and returns nil when it has finished.
// In that second process it sets up the host and returns it.
func enterApplicationHost(t *testing.T) *applicationHost {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	h := &applicationHost{programs: root + "/.cache/dns-caches", scripts: root + "/docs/examples/dns-flush"}
	h.path = h.programs + "/usr/sbin:" + h.programs + "/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	if os.Getenv(isolatedVariable) == "" || os.Getpid() != 1 {
		for _, program := range []string{"nscd", "systemd-resolved", "sshd", "ssh", "dbus-daemon"} {
			endpointtest.FindProgram(t, program, h.programs+"/usr/sbin", h.programs+"/lib/systemd", h.programs+"/usr/lib/systemd")
		}
		testsuite.RequireRoot(t)
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.timeout", "3m")
		cmd.Env = append(os.Environ(), isolatedVariable+"=1", "PATH="+h.path+":"+h.programs+"/lib/systemd:"+h.programs+"/usr/lib/systemd")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return nil
	}

	libraries, _ := filepath.Glob(h.programs + "/usr/lib/*-linux-gnu")
	t.Setenv("LD_LIBRARY_PATH", strings.Join(libraries, ":")+":"+strings.Join(libraries, "/systemd:")+"/systemd")
	runShell(t, `mount -t proc proc /proc
		mount -t tmpfs -o mode=755 tmpfs /run
		mkdir -p /run/etc/upper /run/etc/work /run/nscd /run/dbus /run/sshd `+home+`/.ssh
		mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
		rm -f /etc/resolv.conf /etc/shadow
		ip link set lo up
		ip link add eth0 type veth peer name peer0 # systemd-resolved sends no query without a link
		ip link set eth0 up
		ip link set peer0 up
		ip address add `+newAddress+`/24 dev eth0
		cd `+home+`/.ssh
		ssh-keygen -q -t ed25519 -N '' -f id_ed25519
		ssh-keygen -q -t ed25519 -N '' -f host_key`)
	endpointtest.WriteFile(t, "/etc/passwd", "root:*:0:0::"+home+":/bin/sh\nsshd:*:101:101::/:/bin/false\nsystemd-resolve:*:102:102::/:/bin/false\n")
	endpointtest.WriteFile(t, "/etc/group", "root:x:0:\nsshd:x:101:\nsystemd-resolve:x:102:\n")
	endpointtest.WriteFile(t, "/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: dns\n")
	endpointtest.WriteFile(t, home+"/sshd_config", "HostKey "+home+"/.ssh/host_key\nPermitRootLogin forced-commands-only\n"+
		"SetEnv PATH="+h.path+" LD_LIBRARY_PATH="+os.Getenv("LD_LIBRARY_PATH")+"\n")
	endpointtest.WriteFile(t, home+"/.ssh/config", "StrictHostKeyChecking accept-new\nProxyCommand env LD_LIBRARY_PATH="+
		os.Getenv("LD_LIBRARY_PATH")+" "+endpointtest.FindProgram(t, "sshd")+" -i -e -f "+home+"/sshd_config\n")
	return h
}

// allowHook installs the forced command as the manual describes, with the given time limit.
func (h *applicationHost) allowHook(t *testing.T, seconds string) {
	key, err := os.ReadFile(home + "/.ssh/id_ed25519.pub")
	if err != nil {
		t.Fatal(err)
	}
	endpointtest.WriteFile(t, home+"/.ssh/authorized_keys",
		fmt.Sprintf(`restrict,command="%s/flush-dns-cache.sh %s %s" %s`, h.scripts, databaseName, seconds, key))
}

// runHook runs the hook with an environment as small as the agent's.
func (h *applicationHost) runHook() (string, error) {
	cmd := exec.Command(h.scripts+"/flush-hook.sh", "root@app1")
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (h *applicationHost) startNSCD(t *testing.T) {
	endpointtest.WriteFile(t, "/etc/resolv.conf", "nameserver "+nameServer+"\n")
	endpointtest.WriteFile(t, "/etc/nscd.conf", "enable-cache hosts yes\npositive-time-to-live hosts 3600\npersistent hosts no\n")
	endpointtest.StartProcess(t, exec.Command("nscd", "--foreground"))
}

func (h *applicationHost) startResolved(t *testing.T) {
	endpointtest.WriteFile(t, "/etc/resolv.conf", "nameserver 127.0.0.53\n")
	runShell(t, "mkdir -p /etc/systemd /run/systemd")
	endpointtest.WriteFile(t, "/etc/systemd/resolved.conf",
		"[Resolve]\nDNS="+nameServer+"\nCacheFromLocalhost=yes\nDNSSEC=no\nLLMNR=no\nMulticastDNS=no\n")
	runShell(t, "chmod 644 /etc/resolv.conf /etc/systemd/resolved.conf") // the daemon drops its privileges
	endpointtest.WriteFile(t, "/run/dbus/config", `<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen><policy context="default">
		<allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`)
	endpointtest.StartProcess(t, exec.Command("dbus-daemon", "--nofork", "--config-file", "/run/dbus/config")).WaitReady(t, func() error {
		_, err := os.Stat("/run/dbus/system_bus_socket")
		return err
	})
	endpointtest.StartProcess(t, exec.Command("systemd-resolved")).WaitReady(t, func() error {
		return exec.Command("resolvectl", "statistics").Run()
	})
}

// serveDNS answers every query for an IPv4 address with the result of address.
func serveDNS(t *testing.T, address func() string) {
	conn, err := net.ListenPacket("udp", nameServer+":53")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: uint32(time.Hour.Seconds())}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(address())}}
		}
		_ = w.WriteMsg(reply) // the resolver asks again
	})}
	done := make(chan error)
	go func() { done <- server.ActivateAndServe() }()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
}

// resolve returns the first address that the C library finds for the database, or "".
func resolve() string {
	out, _ := exec.Command("getent", "ahosts", databaseName).Output() // a failed lookup has no output
	address, _, _ := strings.Cut(string(out), " ")
	return address
}

func runShell(t *testing.T, script string) {
	t.Helper()
	endpointtest.Output(t, "sh", "-ec", script)
}
