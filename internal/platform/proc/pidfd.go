package proc

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/kernel"
)

const (
	// noPidfd is used in place of a pidfd if the kernel provides none, as before Linux 5.3 or in a
	// sandbox.
	noPidfd = -1
	// unknownSystemCall is a number for which the kernel returns ENOSYS.
	unknownSystemCall = 4095
)

// HasPidfd reports whether the kernel lets this process open a pidfd and send a signal through it.
func HasPidfd() bool {
	fd, err := pidfdOpen(os.Getpid())
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return pidfdSendSignal(fd, 0) == nil
}

// Signal sends a signal to the process. With a pidfd, it never signals another process that has
// reused the PID. Without one, it checks the start time immediately before the signal.
func Signal(id ID, sig syscall.Signal) error {
	fd, err := openPidfd(id)
	if err != nil {
		return fmt.Errorf("send signal %v to process %v: %w", sig, id, err)
	}
	defer closePidfd(fd)
	if fd != noPidfd {
		err = pidfdSendSignal(fd, sig)
	}
	if fd == noPidfd || err != nil && !errors.Is(err, unix.ESRCH) {
		err = unix.Kill(id.PID, sig)
	}
	if errors.Is(err, unix.ESRCH) {
		err = ErrGone
	}
	if err != nil {
		return fmt.Errorf("send signal %v to process %v: %w", sig, id, err)
	}
	return nil
}

// openPidfd returns a pidfd for exactly this process, or noPidfd. It checks the start time after
// opening the pidfd, so the pidfd cannot refer to a process that has reused the PID.
func openPidfd(id ID) (int, error) {
	fd, err := pidfdOpen(id.PID)
	if errors.Is(err, unix.ESRCH) {
		return noPidfd, fmt.Errorf("open a pidfd for the process: %w", ErrGone)
	}

	now, err := Identify(id.PID)
	if err == nil && now != id {
		err = fmt.Errorf("%w: the PID now belongs to %v", ErrGone, now)
	}
	if err != nil {
		closePidfd(fd)
		return noPidfd, err
	}
	return fd, nil
}

func closePidfd(fd int) {
	if fd != noPidfd {
		unix.Close(fd)
	}
}

// pidfdOpen calls pidfd_open(2). On failure it returns noPidfd and the error.
func pidfdOpen(pid int) (int, error) {
	fd, _, errno := unix.Syscall(kernel.ValueIfFeatureSupported[uintptr](kernel.Pidfd, unix.SYS_PIDFD_OPEN, unknownSystemCall), uintptr(pid), 0, 0)
	if errno != 0 {
		return noPidfd, errno
	}
	return int(fd), nil
}

func pidfdSendSignal(fd int, sig syscall.Signal) error {
	_, _, errno := unix.Syscall6(kernel.ValueIfFeatureSupported[uintptr](kernel.PidfdSendSignal, unix.SYS_PIDFD_SEND_SIGNAL, unknownSystemCall),
		uintptr(fd), uintptr(sig), 0, 0, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}
