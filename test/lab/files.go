package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab/disk"
)

// path is a file or directory of the lab, or of one of its hosts.
func (l *Layout) path(elements ...string) string {
	return filepath.Join(append([]string{l.Dir}, elements...)...)
}

// ConfigFile is the configuration of a node's agent.
func (l *Layout) ConfigFile(node string) string { return l.path(node, "baton.yaml") }

// ControlSocket is where a node's agent takes commands.
func (l *Layout) ControlSocket(node string) string {
	return l.path(node, "run", clusterName+".sock")
}

// DeathFile is where a node's agent looks for the point at which it is to be killed the next
// time: before or after a step or a swap of the record, such as "after promote" or "before
// swap steady".
func (l *Layout) DeathFile(node string) string { return l.path(node, "die-at") }

// clockAhead is the file in which an agent looks by how much its clock is wrong.
func (l *Layout) clockAhead(node string) string { return l.path(node, "clock-ahead") }

func (l *Layout) socket(node string) string { return l.path(node, "mysqld.sock") }

// dataDir is where a node's server keeps its data.
func (l *Layout) dataDir(node string) string {
	if l.Disks {
		return l.path("disks", node, "data")
	}
	return l.path(node, "data")
}

// disk is that of a data node.
func (l *Layout) disk(node string) disk.Disk {
	return disk.Disk{Image: l.path(node, "disk.img"), At: l.path("disks", node)}
}

// program is a program that comes with the servers'.
func (l *Layout) program(name string) string { return serverbin.ToolPath(l.Program, name) }

// programs is the PATH of the agents: mariadb-backup is to be of the server's version.
func (l *Layout) programs() string {
	path := os.Getenv("PATH")
	if filepath.IsAbs(l.Program) {
		path = filepath.Dir(l.Program) + string(filepath.ListSeparator) + path
	}
	return path
}

// stateFile is what makes a directory a lab's.
const stateFile = "lab.json"

// save writes the state, so that other invocations find the lab.
func (l *Layout) save() error {
	b, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return fmt.Errorf("save the lab's state: %w", err)
	}
	return writeFile(l.path(stateFile), b, 0o600)
}

// LockFile waits until no other process holds the file, and holds it.
func LockFile(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// lock keeps other invocations from changing what has that name meanwhile.
func (l *Layout) lock(name string) (unlock func(), err error) {
	return LockFile(l.path(name + ".lock"))
}

// locked does something while no other invocation of the lab does anything of that name.
func (l *Layout) locked(name string, do func() error) error {
	unlock, err := l.lock(name)
	if err != nil {
		return err
	}
	defer unlock()
	return do()
}

// makeDirs makes the directories of the lab and of its hosts.
func (l *Layout) makeDirs() error {
	dirs := []string{l.path("tmp"), l.path("tls"), l.path("secrets")}
	for _, h := range l.hosts() {
		dirs = append(dirs, l.path(h.Name))
	}
	for _, n := range l.Nodes() {
		// A server that starts removes temporary tables of all others in its tmpdir.
		dirs = append(dirs, l.path(n, "tmp"), l.path(n, "state"), filepath.Dir(l.ControlSocket(n)))
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("make the directories of the hosts: %w", err)
		}
	}
	return nil
}

// writeFile replaces a file in one step.
func writeFile(path string, b []byte, mode os.FileMode) error {
	tmp := path + ".new"
	if err := os.WriteFile(tmp, b, mode); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(tmp, path); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// writeOnce writes a file that its owner changes afterwards.
func writeOnce(path, text string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	return writeFile(path, []byte(text), 0o600)
}

// tail returns the last bytes of a file, on one line.
func tail(path string, n int) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return strings.Join(strings.Fields(string(b[max(0, len(b)-n):])), " ")
}

// Unless is err unless it is that one.
func Unless(that, err error) error {
	if errors.Is(err, that) {
		return nil
	}
	return err
}

// InTurn runs steps until one fails.
func InTurn(steps ...func() error) error {
	for _, s := range steps {
		if err := s(); err != nil {
			return err
		}
	}
	return nil
}
