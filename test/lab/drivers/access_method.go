package drivers

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/baton-db/baton/test/lab"
)

// An AccessMethod is how clients reach the primary, for example through a VIP, a DNS name or a
// proxy.
type AccessMethod struct {
	Name  string // name used on the command line
	Title string // display name

	endpoint      string // lab endpoint to enable; empty if none is needed
	usesDNS       bool   // whether clients resolve a DNS name
	connectorOnly bool   // whether only the Go connector can use this method
	address       func(*lab.Lab) string
}

// AllAccessMethods returns all access methods that can be measured.
func AllAccessMethods() []AccessMethod {
	return []AccessMethod{
		{Name: "address", Title: "VIP",
			address: func(l *lab.Lab) string {
				return net.JoinHostPort(l.WriterVIPs()[0].String(), strconv.Itoa(lab.Port))
			}},
		{Name: "dns", Title: "DNS name", endpoint: "zone", usesDNS: true,
			address: func(l *lab.Lab) string { return net.JoinHostPort(lab.PrimaryDNSName, strconv.Itoa(lab.Port)) }},
		{Name: "haproxy", Title: "HAProxy", endpoint: "haproxy", address: (*lab.Lab).HAProxyAddress},
		{Name: "router", Title: "MySQL Router", endpoint: "mysqlrouter",
			address: func(l *lab.Lab) string { return l.RouterAddress() }},
		{Name: "connector", Title: "discovery through the agents", connectorOnly: true,
			address: func(*lab.Lab) string { return ":0" }},
	}
}

// hostPort returns the host and port that clients connect to.
func (w AccessMethod) hostPort(l *lab.Lab) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(w.address(l))
	if err == nil {
		port, err = strconv.Atoi(text)
	}
	if err != nil {
		return "", 0, fmt.Errorf("parse the address of access method %s: %w", w.Title, err)
	}
	return host, port, nil
}

// SelectAccessMethods returns the named access methods, or all of them if names is empty.
func SelectAccessMethods(names []string) ([]AccessMethod, error) {
	if len(names) == 0 {
		return AllAccessMethods(), nil
	}
	var chosen []AccessMethod
	for _, name := range names {
		found := false
		var all []string
		for _, w := range AllAccessMethods() {
			all = append(all, w.Name)
			if w.Name == name {
				chosen, found = append(chosen, w), true
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown access method %q; use one of %s", name, strings.Join(all, ", "))
		}
	}
	return chosen, nil
}
