package realtime

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// explainSchedulingError adds the probable cause and the remedy to an error from setting SCHED_RR.
func explainSchedulingError(err error) error {
	err = fmt.Errorf("set SCHED_RR priority %d for all threads: %w", Priority, err)
	if !errors.Is(err, unix.EPERM) {
		return err
	}
	const capability = 23 // This is the number of CAP_SYS_NICE.
	have, capErr := hasCapability(capability)
	var limit unix.Rlimit
	limitErr := unix.Getrlimit(unix.RLIMIT_RTPRIO, &limit)
	if capErr == nil && !have && limitErr == nil && limit.Cur < Priority {
		return fmt.Errorf("%w: give the service CAP_SYS_NICE, or LimitRTPRIO=%d (the current limit is %d)", err, Priority, limit.Cur)
	}

	// With CONFIG_RT_GROUP_SCHED, a new cgroup v1 has no real-time budget.
	if dir, ok := cpuCgroupDir(); ok {
		if us, readErr := readInt(filepath.Join(dir, "cpu.rt_runtime_us")); readErr == nil && us == 0 {
			return fmt.Errorf("%w: this process's cgroup has no real-time budget: set one in %s/cpu.rt_runtime_us (CONFIG_RT_GROUP_SCHED, cgroup v1), or run the process in the root cgroup", err, dir)
		}
	}

	if us, readErr := readInt("/proc/sys/kernel/sched_rt_runtime_us"); readErr == nil && us == 0 {
		return fmt.Errorf("%w: real-time scheduling is disabled on this host: run sysctl kernel.sched_rt_runtime_us=950000", err)
	}
	return fmt.Errorf("%w: a container or security module may forbid it", err)
}

// cpuCgroupDir returns the directory of this process's cgroup in the cgroup v1 cpu hierarchy, if
// there is one. See cgroups(7).
func cpuCgroupDir() (string, bool) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", false
	}
	path, ok := parseCPUCgroupPath(own)
	if !ok {
		return "", false
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", false
	}
	root, ok := parseCPUCgroupMount(mounts)
	return filepath.Join(root, path), ok
}

// parseCPUCgroupPath returns the path of the cpu cgroup from /proc/self/cgroup, for example from
// the line "4:cpu,cpuacct:/system.slice/x".
func parseCPUCgroupPath(own []byte) (string, bool) {
	for line := range strings.Lines(string(own)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) == 3 && listContains(parts[1], "cpu") {
			return parts[2], true
		}
	}
	return "", false
}

// parseCPUCgroupMount returns the mount point of the cpu hierarchy from /proc/self/mountinfo, for
// example from the line "... /sys/fs/cgroup/cpu ... - cgroup cgroup rw,cpu".
func parseCPUCgroupMount(mounts []byte) (string, bool) {
	for line := range strings.Lines(string(mounts)) {
		before, after, ok := strings.Cut(strings.TrimSpace(line), " - ")
		where, what := strings.Fields(before), strings.Fields(after)
		if ok && len(where) > 4 && len(what) > 2 && what[0] == "cgroup" && listContains(what[2], "cpu") {
			return where[4], true
		}
	}
	return "", false
}

func listContains(list, word string) bool { return slices.Contains(strings.Split(list, ","), word) }

// hasCapability reports whether the capability is in this process's effective set.
func hasCapability(number uint) (bool, error) {
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return false, fmt.Errorf("read the capabilities of this process: %w", err)
	}
	lines := bufio.NewScanner(bytes.NewReader(b))
	for lines.Scan() {
		if mask, ok := strings.CutPrefix(lines.Text(), "CapEff:"); ok {
			bits, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
			if err != nil {
				return false, fmt.Errorf("read the capabilities of this process: %w", err)
			}
			return bits>>number&1 == 1, nil
		}
	}
	return false, errors.New("read the capabilities of this process: no CapEff in /proc/self/status")
}

func readInt(file string) (int64, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
}
