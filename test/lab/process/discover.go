package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// KillLabProcesses kills every process of the lab, including descendants, and waits until all have
// exited. If namespace is not empty, it kills only the processes in that namespace, which simulates
// a power failure of one host.
func KillLabProcesses(ctx context.Context, lab, namespace string) error {
	for {
		left, err := findLabProcesses(lab, namespace)
		if err != nil || len(left) == 0 {
			return err
		}
		// Stop all processes before killing any, so that none of them can react to the exit of
		// another. An agent would start its server again, and the next search could miss that server.
		for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} {
			for _, p := range left {
				if err := p.Signal(signal); err != nil {
					return err
				}
			}
		}
		for _, p := range left {
			if err := p.Wait(ctx); err != nil {
				return err
			}
		}
	}
}

// findLabProcesses returns the running processes that have the lab's marker in their environment,
// except the caller. It also returns the processes in a session that the lab started, because the
// marker can be missing. For example, nginx overwrites its environment with a process title, and
// the environment is briefly empty during exec.
func findLabProcesses(lab, namespace string) ([]Process, error) {
	inode, err := namespaceInode(namespace)
	if err != nil {
		return nil, err
	}
	leaders, err := sessionLeaders(lab)
	if err != nil {
		return nil, err
	}
	return listProcesses(func(pid int) (Process, bool) { return matchLabProcess(pid, lab, inode, leaders) })
}

// LookupSession returns the running processes in the session of the process that was started most
// recently under the name, with the session leader first.
func LookupSession(lab, name string) ([]Process, error) {
	leader, ok := loadRecord(lab, name)
	if !ok {
		return nil, nil
	}
	sessions := map[int]processRecord{leader.PID: leader}
	all, err := listProcesses(func(pid int) (Process, bool) {
		stat, err := readStat(pid)
		p := Process{PID: pid, StartTime: stat.start}
		return p, err == nil && isInLabSession(pid, stat, sessions) && p.IsAlive()
	})
	if i := slices.Index(all, leader.Process); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return all, err
}

// listProcesses returns the processes that match selects, except the caller.
func listProcesses(match func(pid int) (Process, bool)) ([]Process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var found []Process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		if p, ok := match(pid); ok {
			found = append(found, p)
		}
	}
	return found, nil
}

// sessionLeaders returns, by PID, the process that the lab started most recently under each name.
// Each of them is a session leader.
func sessionLeaders(lab string) (map[int]processRecord, error) {
	files, err := filepath.Glob(recordPath(lab, "*"))
	if err != nil {
		return nil, fmt.Errorf("list the process records of the lab: %w", err)
	}
	found := map[int]processRecord{}
	for _, f := range files {
		if s, ok := loadRecord(lab, strings.TrimSuffix(filepath.Base(f), ".json")); ok {
			found[s.PID] = s
		}
	}
	return found, nil
}

// isInLabSession reports whether a process is in a session that one of the lab's processes started.
//
// The kernel does not reuse the PID of a session leader while its session exists. After the session
// ends, an unrelated process may get that PID, start a session and exit. Its children are then
// rejected because they are not in the lab's network namespace, whose inode number cannot be reused
// while the lab is running.
func isInLabSession(pid int, stat procStat, sessions map[int]processRecord) bool {
	first, ok := sessions[stat.session]
	if !ok || stat.start < first.StartTime {
		return false
	}
	if now, err := readStat(first.PID); err == nil {
		return now.start == first.StartTime
	}
	have, err := inodeOf(fmt.Sprintf("/proc/%d/ns/net", pid))
	return err == nil && have == first.Namespace
}

func matchLabProcess(pid int, lab string, inode uint64, sessions map[int]processRecord) (Process, bool) {
	stat, err := readStat(pid)
	if err != nil || stat.hasExited() {
		return Process{}, false
	}
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	mark := err == nil && slices.ContainsFunc(bytes.Split(env, []byte{0}), func(v []byte) bool {
		return string(v) == markerEnvVar+"="+lab
	})
	if !mark && !isInLabSession(pid, stat, sessions) {
		return Process{}, false
	}
	if inode != 0 {
		if have, err := inodeOf(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil || have != inode {
			return Process{}, false
		}
	}
	return Process{PID: pid, StartTime: stat.start}, true
}

func namespaceInode(namespace string) (uint64, error) {
	if namespace == "" {
		return 0, nil
	}
	return inodeOf(filepath.Join("/var/run/netns", namespace))
}

func inodeOf(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		if errors.Is(err, unix.ENOENT) {
			return 0, fmt.Errorf("stat %s: %w", path, os.ErrNotExist)
		}
		return 0, fmt.Errorf("stat %s: %w", path, err)
	}
	return st.Ino, nil
}
