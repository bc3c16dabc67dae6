package network

import "fmt"

// Trickle lets the first bytes that a host sends from one of its ports to another host through, and
// then only rate bytes a second. Small packets, such as those of a login, always pass.
func Trickle(host string, number int, to string, first, rate int) Cut {
	return Cut{[]string{fmt.Sprintf("iifname %q oifname %q meta l4proto tcp th sport %d meta length > 300 "+
		"limit rate over %d bytes/second burst %d bytes drop", port(host), port(to), number, rate, first)}}
}
