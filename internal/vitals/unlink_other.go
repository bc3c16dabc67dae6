//go:build !amd64

package vitals

// sysUnlink matches no system call: newer architectures have only unlinkat.
const sysUnlink = -2
