package network

import "fmt"

// RateLimit limits the traffic from a TCP port of one host to another host. It allows an initial
// burst of first bytes, and then rate bytes per second. Small packets, such as those of a login,
// always pass.
func RateLimit(host string, number int, to string, first, rate int) DropRules {
	return DropRules{[]string{fmt.Sprintf("iifname %q oifname %q meta l4proto tcp th sport %d meta length > 300 "+
		"limit rate over %d bytes/second burst %d bytes drop", switchPort(host), switchPort(to), number, rate, first)}}
}
