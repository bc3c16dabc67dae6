package process

import (
	"fmt"
	"os/exec"
	"runtime"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// startUnprivileged starts a command that has no capability and can gain none, even as root. The
// exception is root's access to files, because the programs may be in another user's directory.
func startUnprivileged(cmd *exec.Cmd) error {
	var g errgroup.Group
	g.Go(func() error {
		// Capabilities belong to a thread. This one is never unlocked, so no other goroutine uses it.
		runtime.LockOSThread()
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var sets [2]unix.CapUserData
		if err := unix.Capget(&header, &sets[0]); err != nil {
			return fmt.Errorf("read the capabilities: %w", err)
		}
		kept := sets[0].Permitted & (1 << unix.CAP_DAC_OVERRIDE)
		sets = [2]unix.CapUserData{{Permitted: kept, Effective: kept}}
		if err := unix.Capset(&header, &sets[0]); err != nil {
			return fmt.Errorf("drop the capabilities: %w", err)
		}
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil { // or root regains them in execve
			return fmt.Errorf("set no_new_privs: %w", err)
		}
		return cmd.Start()
	})
	return g.Wait()
}
