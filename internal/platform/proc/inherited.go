package proc

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// acceptsConnections is __SO_ACCEPTCON in the flags of /proc/net/unix: the socket listens.
const acceptsConnections = 0x10000

// heir returns the process that a listening unix socket was passed to by the one that
// made it: systemd makes that of a server whose .socket unit is enabled, as Debian's
// MariaDB has it. ErrGone: the server does not run.
func heir(path string, maker int) (ID, error) {
	inode, err := listening(path)
	if err != nil {
		return ID{}, err
	}
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return ID{}, err
	}

	var heirs []ID
	for _, dir := range all {
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil || pid == maker || !holds(dir, inode) {
			continue
		}
		if id, err := Identify(pid); err == nil {
			heirs = append(heirs, id)
		}
	}
	if len(heirs) == 0 {
		return ID{}, fmt.Errorf("%w: process %d listens for it, and has not passed the socket on", ErrGone, maker)
	}
	// What a server starts may have it, too.
	return slices.MinFunc(heirs, func(a, b ID) int { return cmp.Compare(a.Start, b.Start) }), nil
}

// holds reports whether a process has the socket open.
func holds(dir, inode string) bool {
	open, err := os.ReadDir(dir + "/fd")
	if err != nil {
		return false // it ended meanwhile
	}
	return slices.ContainsFunc(open, func(fd os.DirEntry) bool {
		is, err := os.Readlink(dir + "/fd/" + fd.Name())
		return err == nil && is == "socket:["+inode+"]"
	})
}

// listening returns the inode of the socket that listens at path, whichever way there it
// was made by: /var/run is /run.
func listening(path string) (inode string, err error) {
	list, err := os.Open("/proc/net/unix")
	if err != nil {
		return "", err
	}
	defer list.Close()

	want := resolved(path)
	lines := bufio.NewScanner(list)
	for lines.Scan() {
		f := strings.SplitN(strings.Join(strings.Fields(lines.Text()), " "), " ", 8)
		if len(f) < 8 {
			continue // without a name
		}
		flags, err := strconv.ParseUint(f[3], 16, 64)
		if err == nil && flags&acceptsConnections != 0 && resolved(f[7]) == want {
			return f[6], nil
		}
	}
	if err := lines.Err(); err != nil {
		return "", err
	}
	return "", fmt.Errorf("nothing in this network namespace listens at %s", path)
}

func resolved(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return path
}
