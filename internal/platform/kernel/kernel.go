// Package kernel identifies the running Linux kernel. It also lets tests emulate an old kernel that
// lacks some features.
//
// Baton never chooses a code path by the kernel version, because distributions backport features.
// Instead, each package probes the kernel for the features that it uses.
package kernel

import (
	"cmp"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// The version of the oldest supported kernel. In older kernels, an address has no metric
// (IFA_RT_PRIORITY). Baton needs that metric to recognize its own VIPs.
const (
	minimumMajor = 4
	minimumMinor = 18
)

// Release returns the kernel's release as `uname -r` prints it, or "" if it is unknown.
func Release() string {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return ""
	}
	return cmp.Or(os.Getenv(ReleaseEnv), unix.ByteSliceToString(name.Release[:]))
}

// IsTooOld reports whether a release is older than Linux 4.18. It is false for an unknown format.
func IsTooOld(release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major < minimumMajor || major == minimumMajor && minor < minimumMinor
}
