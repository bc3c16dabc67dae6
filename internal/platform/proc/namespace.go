package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// SharesNetworkNamespace reports whether a process is in the caller's network namespace.
func SharesNetworkNamespace(pid int) (bool, error) {
	own, ownErr := os.Readlink("/proc/thread-self/ns/net")
	other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err := errors.Join(ownErr, err); err != nil {
		return false, err
	}
	return own == other, nil
}

// Root is the root directory of a process. It gives access to the files as that process sees them.
type Root string

// RootOf returns the root directory of a process.
func RootOf(pid int) Root { return Root(fmt.Sprintf("/proc/%d/root", pid)) }

// maxSymlinks is the number of symbolic links that the kernel follows in one path.
const maxSymlinks = 40

// Resolve returns the path at which the caller finds the file that the process knows by the given
// absolute path. It follows symbolic links itself, because the kernel would look for the target of
// an absolute link in the caller's root directory.
func (r Root) Resolve(path string) (string, error) {
	resolved, links := "/", 0
	for rest := path; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next := filepath.Join(resolved, name)
		target, err := os.Readlink(string(r) + next)
		if errors.Is(err, unix.EINVAL) { // not a symbolic link
			resolved = next
			continue
		}
		if err != nil {
			return "", err
		}
		if links++; links > maxSymlinks {
			return "", &fs.PathError{Op: "resolve", Path: path, Err: unix.ELOOP}
		}
		if rest = target + "/" + rest; filepath.IsAbs(target) {
			resolved = "/"
		}
	}
	return string(r) + resolved, nil
}

// IsShared reports whether an absolute path names the same file for the process and for the caller,
// or exists for neither. It compares device and inode, and not the mount namespaces, because
// systemd's sandboxing also creates a mount namespace.
func (r Root) IsShared(path string) (bool, error) {
	var other fs.FileInfo
	resolved, err := r.Resolve(path)
	if err == nil {
		other, err = os.Stat(resolved)
	}
	own, ownErr := os.Stat(path)
	if _, err := os.Stat(string(r)); err != nil { // all files of an exited process seem to be missing
		return false, err
	}
	for _, err := range []error{err, ownErr} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return own == nil && other == nil || os.SameFile(own, other), nil
}

// RunsHostBinary reports whether the binary of a process is installed in the caller's file system,
// or was until an upgrade replaced it.
func RunsHostBinary(pid int) bool {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return false
	}
	if old, wasReplaced := strings.CutSuffix(path, " (deleted)"); wasReplaced {
		path = filepath.Dir(old)
	}
	_, err = os.Stat(path)
	isShared, _ := RootOf(pid).IsShared(path) // false after an error
	return err == nil && isShared
}
