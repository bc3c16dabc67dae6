// Package haproxytest runs a real HAProxy for a test, as a child process in its own directory.
//
// Set BATON_HAPROXY to use a binary other than the installed one.
//
// The package does not touch any other HAProxy on the machine. The process always ends with the
// test.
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

// HAProxy is a running HAProxy process.
type HAProxy struct {
	Socket string // runtime API socket
	Dir    string
	*endpointtest.Process
}

// Start starts HAProxy with the given configuration sections and returns when its runtime API
// responds. DIR in sections is replaced by the instance's directory, which is the best place for
// Unix sockets to bind. level is the permission level of the runtime API.
func Start(t testing.TB, level, sections string) *HAProxy {
	t.Helper()
	program := os.Getenv("BATON_HAPROXY")
	if program == "" {
		program = endpointtest.FindProgram(t, "haproxy")
	}
	dir, err := os.MkdirTemp("", "haproxy-") // use a short directory name, because socket paths have a length limit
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
		answer, err := sendCommand(h.Socket, "show info")
		if err == nil && !strings.Contains(answer, "Pid: ") {
			err = fmt.Errorf("unexpected response from haproxy: %q", answer)
		}
		return err
	})

	return h
}

// Command runs a runtime API command, as an operator would, and returns the response.
func (h *HAProxy) Command(t testing.TB, command string) string {
	t.Helper()
	answer, err := sendCommand(h.Socket, command)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// SetAddress changes the address of a backend server, as an operator would. It waits until HAProxy
// uses the address, which since version 2.9 happens some time after the response.
func (h *HAProxy) SetAddress(t testing.TB, backend, server, address string) {
	t.Helper()
	h.Command(t, fmt.Sprintf("set server %s/%s addr %s", backend, server, address))
	endpointtest.WaitUntil(t, "the server has the new address", func() bool {
		return strings.Contains(h.Command(t, "show servers state "+backend), " "+server+" "+address+" ")
	})
}

func sendCommand(socket, command string) (string, error) {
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
