//go:build !amd64

package hoststat

// sysUnlink is deliberately an invalid system call number, because newer architectures have only
// unlinkat and not unlink.
const sysUnlink = -2
