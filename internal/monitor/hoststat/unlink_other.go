//go:build !amd64

package hoststat

// sysUnlink matches no system call: newer architectures have only unlinkat.
const sysUnlink = -2
