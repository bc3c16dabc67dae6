package nlconn

import (
	"os"
	"slices"
	"strings"
)

// Feature is a kernel feature that old kernels do not have.
type Feature string

// The features whose absence tests can emulate.
const (
	Pidfd       Feature = "pidfd"        // the pidfd_open system call, added in Linux 5.3
	MetaTime    Feature = "meta-time"    // the nftables "meta time" match, added in Linux 5.4
	SetConcat   Feature = "set-concat"   // nftables sets with NFT_SET_CONCAT, added in Linux 5.7
	FilterChain Feature = "filter-chain" // nftables filter chains, which the firewall gate requires
)

// MissingFeaturesEnv is the environment variable in which tests list the features to emulate as
// missing, separated by commas.
const MissingFeaturesEnv = "BATON_KERNEL_LACKS"

// ValueIfFeatureSupported returns the value to send to the kernel to request the feature f.
// Normally that is the argument value. If a test emulates a kernel without f, it is the argument
// unknown, which the running kernel rejects.
func ValueIfFeatureSupported[T any](f Feature, value, unknown T) T {
	if slices.Contains(strings.Split(os.Getenv(MissingFeaturesEnv), ","), string(f)) {
		return unknown
	}
	return value
}
