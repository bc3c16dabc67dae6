package process

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// procStat holds the fields of /proc/PID/stat that this package uses. See proc(5).
type procStat struct {
	state   byte
	session int
	ticks   uint64 // user and system CPU time in clock ticks
	start   uint64
	threads int
}

// hasExited reports whether all threads of the process have ended. The state alone does not show
// this: while another thread calls execve, the main thread is a zombie.
func (s procStat) hasExited() bool { return (s.state == 'Z' || s.state == 'X') && s.threads == 1 }

func readStat(pid int) (procStat, error) {
	for {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return procStat{}, err
		}
		// The count is 0 if the kernel removed the main thread during the read. The next read then
		// fails, or it shows the thread that replaced the main thread in execve.
		if stat, err := parseStat(b); err != nil || stat.threads > 0 {
			return stat, err
		}
	}
}

// parseStat parses a line of /proc/PID/stat. The command name is in parentheses and may itself
// contain spaces and parentheses.
func parseStat(b []byte) (procStat, error) {
	i := bytes.LastIndexByte(b, ')')
	if i < 0 {
		return procStat{}, fmt.Errorf("no command in %q", b)
	}
	f := strings.Fields(string(b[i+1:]))
	const first = 3 // number of the first field after the command name
	numbers := map[int]int64{6: 0, 14: 0, 15: 0, 20: 0, 22: 0}
	for n := range numbers {
		if len(f) <= n-first {
			return procStat{}, fmt.Errorf("no field %d in %q", n, b)
		}
		v, err := strconv.ParseInt(f[n-first], 10, 64)
		if err != nil {
			return procStat{}, fmt.Errorf("field %d in %q: %w", n, b, err)
		}
		numbers[n] = v
	}
	return procStat{state: f[0][0], session: int(numbers[6]), ticks: uint64(numbers[14] + numbers[15]),
		start: uint64(numbers[22]), threads: int(numbers[20])}, nil
}
