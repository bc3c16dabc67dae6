//go:build lab

package demo

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"
)

func TestDemo_FailsOverInBestMode(t *testing.T) {
	newMachine(t, unrestricted).start().assertComplete("")
}

func TestDemo_OrdinaryUserGetsUserNamespace(t *testing.T) {
	m := newMachine(t, ordinaryUser)
	m.tmp = filepath.Join(m.tmp, strings.Repeat("long", 30))
	noError(t, os.Mkdir(m.tmp, 0o700))
	noError(t, os.Chown(m.tmp, ordinaryID, ordinaryID))
	d := m.start()
	d.assertComplete("user namespace")
	d.assertOutput(`through the VIP 10\.`)
}

func TestDemo_ContainerGetsLoopbackOnMySQL(t *testing.T) {
	d := newMachine(t, container).start("--flavor", "mysql")
	d.assertComplete("loopback addresses. It cannot show the VIP")
	d.assertOutput("killing MySQL .* through a template endpoint")
}

func TestDemo_ForcedModeDoesNotFallBack(t *testing.T) {
	m := newMachine(t, container)
	for _, mode := range []string{"netns", "userns"} {
		m.start("--isolation", mode).assertFails("mode " + mode + " is not available .*not permitted.*; omit --isolation")
	}
	m.assertNoRemains()
}

func TestDemo_RefusesFullDisk(t *testing.T) {
	newMachine(t, container).start("--dir", "/dev/shm/lab").assertFails(`/dev/shm has 64 MiB free, but the demo needs \d+ MiB; free`)
}

func TestDemo_SignalLeavesNothing(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) { // under nohup: a child inherits an ignored signal, but no handler
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	for mode, signal := range map[string]syscall.Signal{"netns": syscall.SIGINT, "userns": syscall.SIGTERM, "loopback": syscall.SIGHUP} {
		t.Run(mode, func(t *testing.T) {
			restriction := unrestricted
			if mode == "userns" {
				restriction = ordinaryUser
			}
			m := newMachine(t, restriction)
			d := m.start("--isolation", mode)
			agent := d.waitForAgent()
			// Although root started it, it can change neither the machine's firewall nor its addresses.
			onlyFileAccess := regexp.MustCompile(`(?s)CapPrm:\s0+2\n.*NoNewPrivs:\s1`)
			if status := readProc(agent, "status"); mode == "loopback" && !onlyFileAccess.MatchString(status) {
				t.Errorf("an agent in the machine's network has capabilities:\n%s", status)
			}
			target := d.cmd.Process.Pid
			if signal == syscall.SIGINT {
				target = -target // Ctrl-C reaches the process group
			}
			noError(t, syscall.Kill(target, signal))
			d.assertFails("the demo was interrupted")
			m.assertNoRemains()
		})
	}
}

func TestDemo_RemovesKilledRunAndReportsPortInUse(t *testing.T) {
	m := newMachine(t, confinedUser)
	killed := m.start("--verbose")
	agent := killed.waitForAgent()
	killed.assertOutput("mode userns is not available .mount", "Mode: loopback")
	m.start().assertFails("another demo is running")
	noError(t, killed.cmd.Process.Kill())
	<-killed.done
	if readProc(agent, "cmdline") == "" {
		t.Fatal("the agent did not survive the refused demo and the killed one")
	}
	options, err := os.ReadFile(fmt.Sprintf("%s/baton-lab.%d.%s/db2/my.cnf", m.tmp, ordinaryID, m.name))
	noError(t, err)
	at := regexp.MustCompile(`(?s)bind_address=(127\S+).*\nport=(\d+)`).FindStringSubmatch(string(options))
	address := net.JoinHostPort(at[1], at[2])
	assertRootIsRefused(t, address)

	next := m.start()
	next.waitUntil("the next demo starts", func() bool { return strings.Contains(next.output(), "Starting") })
	next.assertOutput("Removing the remains of a killed demo")
	noError(t, next.cmd.Process.Signal(syscall.SIGTERM))
	next.assertFails("the demo was interrupted")
	m.assertNoRemains()

	listener, err := net.Listen("tcp", address)
	noError(t, err)
	defer listener.Close()
	m.start().assertFails(address + ": bind: address already in use; stop the program")
	m.assertNoRemains()
}

// assertRootIsRefused checks that the lab's root account, which has no password, does not work over
// TCP. Every user of the machine can reach a loopback address.
func assertRootIsRefused(t *testing.T, address string) {
	t.Helper()
	db, err := sql.Open("mysql", "root@tcp("+address+")/")
	noError(t, err)
	defer db.Close()
	err = db.PingContext(t.Context())
	if refusal, ok := errors.AsType[*mysql.MySQLError](err); !ok || string(refusal.SQLState[:]) != "28000" {
		t.Errorf("log in as root at %s: got %v, want access denied", address, err)
	}
}
