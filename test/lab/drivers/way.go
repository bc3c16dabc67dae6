package drivers

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/baton-db/baton/test/lab"
)

// A Way is how clients come to the primary.
type Way struct {
	Name  string // on command lines
	Title string // for people

	endpoint string // of the lab; empty: it has it anyway
	name     bool   // clients resolve a name
	own      bool   // of package client only
	leads    func(*lab.Lab) string
}

// Ways are all that are measured.
func Ways() []Way {
	return []Way{
		{Name: "address", Title: "virtual address",
			leads: func(l *lab.Lab) string {
				return net.JoinHostPort(l.WriterVIPs()[0].String(), strconv.Itoa(lab.Port))
			}},
		{Name: "dns", Title: "DNS name", endpoint: "zone", name: true,
			leads: func(l *lab.Lab) string { return net.JoinHostPort(lab.PrimaryDNSName, strconv.Itoa(lab.Port)) }},
		{Name: "haproxy", Title: "HAProxy", endpoint: "haproxy", leads: (*lab.Lab).HAProxyAddress},
		{Name: "router", Title: "MySQL Router", endpoint: "mysqlrouter",
			leads: func(l *lab.Lab) string { return l.RouterAddress() }},
		{Name: "connector", Title: "asks the agents", own: true,
			leads: func(*lab.Lab) string { return ":0" }},
	}
}

// at is the host and the port that clients are told.
func (w Way) at(l *lab.Lab) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(w.leads(l))
	if err == nil {
		port, err = strconv.Atoi(text)
	}
	if err != nil {
		return "", 0, fmt.Errorf("where %s leads: %w", w.Title, err)
	}
	return host, port, nil
}

// WaysOf are those of the names; all if there are none.
func WaysOf(names []string) ([]Way, error) {
	if len(names) == 0 {
		return Ways(), nil
	}
	var chosen []Way
	for _, name := range names {
		found := false
		var all []string
		for _, w := range Ways() {
			all = append(all, w.Name)
			if w.Name == name {
				chosen, found = append(chosen, w), true
			}
		}
		if !found {
			return nil, fmt.Errorf("no way in is called %q; there are %s", name, strings.Join(all, ", "))
		}
	}
	return chosen, nil
}
