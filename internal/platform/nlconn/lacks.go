package nlconn

import (
	"os"
	"slices"
	"strings"
)

// Feature is something that old kernels lack.
type Feature string

// The features whose absence tests can emulate.
const (
	Pidfd       Feature = "pidfd"        // pidfd_open, Linux 5.3
	MetaTime    Feature = "meta-time"    // nftables: meta time, Linux 5.4
	SetConcat   Feature = "set-concat"   // nftables: NFT_SET_CONCAT, Linux 5.7
	FilterChain Feature = "filter-chain" // nftables: filter chains, without which there is no gate
)

// LacksVariable names the environment variable in which tests list features, separated by commas.
const LacksVariable = "BATON_KERNEL_LACKS"

// Request returns the value that asks the kernel for a feature. If a test emulates a kernel
// without it, Request returns unknown instead, so that the running kernel itself refuses.
func Request[T any](f Feature, value, unknown T) T {
	if slices.Contains(strings.Split(os.Getenv(LacksVariable), ","), string(f)) {
		return unknown
	}
	return value
}
