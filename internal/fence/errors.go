package fence

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

var (
	// ErrUnavailable reports that this host cannot have a firewall gate: the kernel lacks nftables
	// or a required feature, or the process lacks CAP_NET_ADMIN. Fencing then relies on read_only
	// and on destroying sockets, which is a weaker guarantee.
	ErrUnavailable = errors.New("nftables is not available")
	// ErrMissingKernelFeature reports that the kernel has nftables, but lacks a feature that the
	// firewall gate needs. If this host became the primary, its gate could not be opened for
	// clients. Therefore no agent may manage this host.
	ErrMissingKernelFeature = errors.New("the kernel's nftables lacks a feature")
	// ErrOwnedByOtherProcess reports that another running process owns this cluster's firewall
	// gate.
	ErrOwnedByOtherProcess = errors.New("the firewall gate belongs to another process")
	// ErrLeaseExpired reports that the primary's lease expired before the firewall gate could be
	// opened. The gate is closed.
	ErrLeaseExpired = errors.New("the lease has already expired")
)

// classifyError converts a kernel error to ErrOwnedByOtherProcess or ErrUnavailable where one of
// them applies, and adds the operation to the message.
func (g *Gate) classifyError(ctx context.Context, operation string, err error) error {
	if errors.Is(err, unix.EPERM) {
		info, lookErr := findTable(ctx, g.nftConn, g.table)
		if lookErr == nil && info.owner != 0 && info.owner != g.nftConn.Port {
			return fmt.Errorf("%s: %w (netlink port %d, usually its process ID)", operation, ErrOwnedByOtherProcess, info.owner)
		}
	}
	return wrapGateError(operation, err)
}

// wrapGateError adds the operation to err, and wraps ErrUnavailable if err shows that this host
// cannot have a firewall gate.
func wrapGateError(operation string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("%s: %w: %w: this needs CAP_NET_ADMIN in the network namespace", operation, ErrUnavailable, err)
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EAFNOSUPPORT),
		errors.Is(err, unix.EPROTONOSUPPORT), errors.Is(err, unix.ENOENT):
		return fmt.Errorf("%s: %w: %w: the kernel lacks nf_tables, family inet, or one of its parts (reject, set timeouts)",
			operation, ErrUnavailable, err)
	}
	return fmt.Errorf("%s: %w", operation, err)
}
