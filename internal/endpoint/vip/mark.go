package vip

import (
	"fmt"
	"hash/fnv"

	"golang.org/x/sys/unix"
)

// ownerMark identifies an address on this host as belonging to Baton and to one cluster. A cluster
// removes only addresses that carry its mark.
//
// The mark consists of two address attributes. The protocol (IFA_PROTO, Linux 5.18) identifies
// Baton. The prefix route metric (IFA_RT_PRIORITY, Linux 4.18) identifies the cluster. Neither has
// an effect on a /32 or /128 address without a prefix route. For IPv4, the address label shows the
// same information in `ip address`.
type ownerMark struct {
	metric     uint32
	hash       string // hash of the cluster name, used in the label
	anyCluster bool   // the mark matches every cluster; use it only to find addresses, not to add them
}

// addressProtocol is Baton's value for IFA_PROTO. Values from 4 upwards are unassigned.
const addressProtocol = 0xba

const ifaProto = 11 // IFA_PROTO, linux/if_addr.h

func ownerMarkForCluster(cluster string) ownerMark {
	h := fnv.New32a()
	h.Write([]byte(cluster))
	sum := h.Sum32()
	// Fold the hash to 24 bits. The highest byte identifies Baton in `ip address`.
	return ownerMark{metric: addressProtocol<<24 | (sum>>24^sum)&0xffffff, hash: fmt.Sprintf("%08x", sum)}
}

// addressLabel returns the label of an IPv4 address, with at most 15 characters: the interface
// name, a colon and part of the cluster's hash. The label starts with the interface name because
// ifconfig and the Java library use the label to find the interface. If the name leaves no room for
// a suffix, the label is only the name, which is the kernel's default.
func (m ownerMark) addressLabel(ifname string) string {
	room := unix.IFNAMSIZ - 1 - len(ifname) - 1
	if room < 3 {
		return ifname
	}
	return ifname + ":" + m.hash[:min(room, len(m.hash))]
}

// ownsAddress reports whether this cluster bound the address. Kernels before 5.18 report no
// protocol, so there it checks only the metric and that the address is a /32 or /128.
func (m ownerMark) ownsAddress(a kernelAddress) bool {
	return m.matchesMetric(a.metric) && (a.proto == addressProtocol || a.proto == 0) && a.prefix.IsSingleIP()
}

// matchesMetric reports whether a number equals the metric in the cluster's mark. The number is the
// metric of an address, or the group number of a macvlan interface.
func (m ownerMark) matchesMetric(metric uint32) bool {
	if m.anyCluster {
		return metric>>24 == addressProtocol
	}
	return metric == m.metric
}
