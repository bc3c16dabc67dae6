//go:build lab

package demo

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// restrictionEnv makes the test binary, which is then in a private mount namespace, give up
// privileges and execute its arguments.
const restrictionEnv = "BATON_TEST_RESTRICTION"

// The values of restrictionEnv.
const (
	unrestricted = ""
	ordinaryUser = "user"
	confinedUser = "confined"  // can create a user namespace but not mount in it, as on Ubuntu 24.04
	container    = "container" // root with Docker's default capabilities and /dev/shm, and no user namespaces
)

// ordinaryID is a user and group ID that needs no entry in /etc/passwd.
const ordinaryID = 54321

func TestMain(m *testing.M) {
	restriction := os.Getenv(restrictionEnv)
	if restriction == unrestricted {
		os.Exit(m.Run())
	}
	runtime.LockOSThread() // capabilities and seccomp filters belong to a thread
	switch restriction {
	case container:
		becomeContainerRoot()
	default:
		becomeOrdinaryUser(restriction == confinedUser)
	}
	must(syscall.Exec(os.Args[0], os.Args, os.Environ()))
}

func must(err error) {
	if err != nil {
		panic(fmt.Errorf("restrict the demo: %w", err))
	}
}

func becomeContainerRoot() {
	const dockerCapabilities = uint64(0xa80425fb)
	must(unix.Mount("shm", "/dev/shm", "tmpfs", 0, "size=64m"))
	for c := range uintptr(64) {
		if dockerCapabilities&(1<<c) == 0 {
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); !errors.Is(err, unix.EINVAL) {
				must(err)
			}
		}
	}
	denySyscall(unix.SYS_CLONE, unix.CLONE_NEWUSER, unix.EPERM)
	denySyscall(unix.SYS_UNSHARE, unix.CLONE_NEWUSER, unix.EPERM)
	denySyscall(unix.SYS_CLONE3, anyBits, unix.ENOSYS)
}

func becomeOrdinaryUser(isConfined bool) {
	needed := []string{os.Args[0], os.Getenv("BATON_MARIADBD"), os.Getenv("BATON_MYSQLD")}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if slices.Contains(strings.Split(dir, "/"), ".cache") {
			needed = append(needed, dir)
		}
	}
	for _, path := range needed {
		if resolved, err := filepath.EvalSymlinks(path); err == nil && filepath.IsAbs(path) {
			makeReachable(path)
			makeReachable(resolved)
		}
	}
	if isConfined {
		denySyscall(unix.SYS_MOUNT, anyBits, unix.EACCES)
	}
	must(errors.Join(os.Chdir("/"), syscall.Setgroups(nil), syscall.Setgid(ordinaryID), syscall.Setuid(ordinaryID)))
}

// makeReachable covers each private directory on the path, such as /root, with a public one that has
// the same entries. Only this mount namespace sees the change.
func makeReachable(path string) {
	if path == "/" {
		return
	}
	makeReachable(filepath.Dir(path))
	info, err := os.Stat(path)
	must(err)
	if !info.IsDir() || info.Mode()&0o001 != 0 {
		return
	}
	must(os.Chdir(path)) // the working directory remains the covered one
	must(unix.Mount("tmpfs", path, "tmpfs", 0, "mode=0755"))
	entries, err := os.ReadDir(".")
	must(err)
	for _, e := range entries {
		to := filepath.Join(path, e.Name())
		if target, err := os.Readlink(e.Name()); err == nil {
			must(os.Symlink(target, to))
			continue
		}
		if e.IsDir() {
			must(os.Mkdir(to, 0o755))
		} else {
			must(os.WriteFile(to, nil, 0o644))
		}
		if err := unix.Mount(e.Name(), to, "", unix.MS_BIND|unix.MS_REC, ""); !errors.Is(err, unix.ENOENT) {
			must(err)
		}
	}
}

const anyBits = 0xffffffff

// denySyscall makes a system call fail if its first argument has one of the bits. See seccomp(2).
func denySyscall(number, bits uint32, errno unix.Errno) {
	const load, numberOffset, argumentOffset = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, 0, 16
	filter := []unix.SockFilter{
		{Code: load, K: numberOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: number, Jf: 3},
		{Code: load, K: argumentOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET, K: bits, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); err != 0 {
		must(err)
	}
}
