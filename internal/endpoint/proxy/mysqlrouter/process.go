package mysqlrouter

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/endpoint/proxy/reload"
)

// findProcess returns the running MySQL Router process.
func (e *Endpoint) findProcess() (reload.Process, error) {
	return reload.FindProcess("MySQL Router", e.o.PIDFile, func(p reload.Process) bool {
		return slices.ContainsFunc(p.Args, func(a string) bool { return filepath.Base(a) == "mysqlrouter" })
	})
}

// checkCommandLineHasConfigFile returns an error if the router's command line does not include
// Baton's configuration file. A restart would then not load that file.
func (e *Endpoint) checkCommandLineHasConfigFile(p reload.Process) error {
	file := resolvePath(e.o.File)
	dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", p.PID))
	if err != nil {
		return fmt.Errorf("read the working directory of MySQL Router: %w", err)
	}
	for _, a := range p.Args {
		if _, value, ok := strings.Cut(a, "="); ok && strings.HasPrefix(a, "--") {
			a = value
		}
		if !filepath.IsAbs(a) {
			a = filepath.Join(dir, a)
		}
		if resolvePath(a) == file {
			return nil
		}
	}
	return fmt.Errorf("MySQL Router (process %d) was started without %s: start it with --extra-config=%s", p.PID, e.o.File,
		e.o.File)
}

func resolvePath(path string) string {
	if to, err := filepath.EvalSymlinks(path); err == nil {
		return to
	}
	return filepath.Clean(path)
}

// isListening reports whether a process has a socket that listens on a TCP port. It reads /proc
// instead of connecting, because a database server counts aborted handshakes and blocks a host that
// has too many (max_connect_errors).
func isListening(pid int, port uint16) (bool, error) {
	sockets, err := listeningSockets(pid, port)
	if err != nil || len(sockets) == 0 {
		return false, err
	}
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	fds, err := os.ReadDir(dir)
	if err != nil {
		return false, fmt.Errorf("list the sockets of MySQL Router: %w", err)
	}
	for _, fd := range fds {
		to, err := os.Readlink(filepath.Join(dir, fd.Name()))
		if err == nil && slices.Contains(sockets, to) {
			return true, nil
		}
	}
	return false, nil
}

// listeningSockets returns the sockets that listen on a port in a process's network namespace. It
// reads /proc/PID/net/tcp and tcp6 (see proc(5)). Each result has the form "socket:[INODE]", like
// the links in /proc/PID/fd.
func listeningSockets(pid int, port uint16) (sockets []string, err error) {
	const localAddress, state, inode, listen = 1, 3, 9, "0A"
	for _, table := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		if errors.Is(err, fs.ErrNotExist) {
			continue // IPv6 is disabled, or the process has exited
		}
		if err != nil {
			return nil, fmt.Errorf("list the sockets of MySQL Router: %w", err)
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) <= inode || fields[state] != listen {
				continue
			}
			_, number, _ := strings.Cut(fields[localAddress], ":")
			if n, err := strconv.ParseUint(number, 16, 16); err == nil && uint16(n) == port {
				sockets = append(sockets, "socket:["+fields[inode]+"]")
			}
		}
	}
	return sockets, nil
}
