// Package haproxytest answers what a real HAProxy does: it runs one for a test, as a
// child process in a directory of its own.
//
// BATON_HAPROXY names the program of another version than the machine's.
//
// It touches no HAProxy of the machine's. The rule: it ends with the test, however
// that ends.
package haproxytest

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// HAProxy is one that runs.
type HAProxy struct {
	Socket string // of its runtime API
	Dir    string
	*endpointtest.Process
}

// Start runs one with those sections of a configuration, in which DIR is a directory
// of its own: what it binds is best a unix socket there. level is what the runtime API
// permits. It returns once that answers.
func Start(t testing.TB, level, sections string) *HAProxy {
	t.Helper()
	program := os.Getenv("BATON_HAPROXY")
	if program == "" {
		program = endpointtest.FindProgram(t, "haproxy")
	}
	dir, err := os.MkdirTemp("", "haproxy-") // short: paths of sockets are
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := &HAProxy{Socket: filepath.Join(dir, "admin"), Dir: dir}
	text := fmt.Sprintf(`global
    nbthread 4
    stats socket %s mode 600 level %s
defaults
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h
%s`, h.Socket, level, strings.ReplaceAll(sections, "DIR", dir))

	conf := filepath.Join(dir, "haproxy.cfg")
	endpointtest.WriteFile(t, conf, text)
	h.Process = endpointtest.StartProcess(t, exec.Command(program, "-db", "-f", conf))
	h.WaitReady(t, func() error {
		answer, err := ask(h.Socket, "show info")
		if err == nil && !strings.Contains(answer, "Pid: ") {
			err = fmt.Errorf("haproxy says %q", answer)
		}
		return err
	})

	return h
}

// Ask gives it a command, as a person would, and returns the answer.
func (h *HAProxy) Ask(t testing.TB, command string) string {
	t.Helper()
	answer, err := ask(h.Socket, command)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// Readdress gives a server of a backend another address, as a person would, and returns once
// HAProxy leads there: from 2.9 on that is some time after its answer.
func (h *HAProxy) Readdress(t testing.TB, backend, server, address string) {
	t.Helper()
	h.Ask(t, fmt.Sprintf("set server %s/%s addr %s", backend, server, address))
	endpointtest.WaitUntil(t, "it has the address", func() bool {
		return strings.Contains(h.Ask(t, "show servers state "+backend), " "+server+" "+address+" ")
	})
}

func ask(socket, command string) (string, error) {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := io.WriteString(c, command+"\n"); err != nil {
		return "", err
	}
	b, err := io.ReadAll(c)
	return string(b), err
}
