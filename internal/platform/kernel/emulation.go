package kernel

import (
	"os"
	"slices"
	"strings"
)

// Feature is a kernel feature that old kernels do not have.
type Feature string

// Tests can emulate a kernel that lacks these features.
const (
	FilterChain     Feature = "filter-chain"      // nftables filter chains, which the firewall gate requires
	PidfdSendSignal Feature = "pidfd-send-signal" // the pidfd_send_signal system call, added in Linux 5.1
	Pidfd           Feature = "pidfd"             // the pidfd_open system call, added in Linux 5.3
	MetaTime        Feature = "meta-time"         // the nftables "meta time" match, added in Linux 5.4
	SetConcat       Feature = "set-concat"        // nftables sets with NFT_SET_CONCAT, added in Linux 5.7
	TableOwner      Feature = "table-owner"       // nftables tables that have an owner and outlive it, added in Linux 6.9
	SocketDestroy   Feature = "socket-destroy"    // SOCK_DESTROY for TCP, which needs CONFIG_INET_DIAG_DESTROY
)

// The environment variables with which tests emulate another kernel.
const (
	MissingFeaturesEnv = "BATON_KERNEL_LACKS"   // the missing features, separated by commas
	ReleaseEnv         = "BATON_KERNEL_RELEASE" // If set, Release returns this value.
)

// ValueIfFeatureSupported returns the value to send to the kernel to request the feature f.
// Normally it returns the argument value. If a test emulates a kernel without f, it returns the
// argument unknown, a value that the running kernel rejects.
func ValueIfFeatureSupported[T any](f Feature, value, unknown T) T {
	if slices.Contains(strings.Split(os.Getenv(MissingFeaturesEnv), ","), string(f)) {
		return unknown
	}
	return value
}
