package lab

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/baton-db/baton/test/lab/network"
)

// An Example is one of the service examples of the manual. It describes how the example's page
// installs the files from docs/examples.
type Example struct {
	dir     string // directory in docs/examples
	cluster string
	// initCommand is the command that generates the nodes' files. It runs in a copy of dir.
	initCommand []string
	// needsDatabase is true if the example runs on the hosts of a database lab.
	needsDatabase bool
	hosts         []network.Host // the hosts that the example adds to the lab
	witnesses     []string
	service       exampleProgram // runs on the data nodes
	// proxy runs in front of the service, on the witness. Its zero value means that there is none.
	proxy exampleProgram
	// requirements lists the programs that the example needs, in addition to those of the lab.
	requirements []requirement
	// Address is where clients reach the example.
	Address netip.AddrPort
}

// exampleProgram is a program of an example.
type exampleProgram struct {
	name  string
	hosts []string
	args  []string          // the command line, with the paths of a real host
	files map[string]string // the path on a real host for each file of the example
	port  int               // the program has started when it listens on this port
}

// HAProxyExample returns the example of two HAProxy hosts in front of a database cluster, whose
// hosts are the witnesses.
func HAProxyExample() Example {
	return Example{
		dir: "haproxy-pair", cluster: "edge", initCommand: []string{"sh", "init.sh"}, needsDatabase: true,
		hosts:     []network.Host{{Name: "lb1", Number: 21}, {Name: "lb2", Number: 22}},
		witnesses: []string{"db1", "db2", "db3"},
		service: exampleProgram{name: "haproxy", hosts: []string{"lb1", "lb2"}, port: 8404,
			args:  []string{"haproxy", "-W", "-db", "-f", "/etc/haproxy/haproxy.cfg"},
			files: map[string]string{"haproxy.cfg": "/etc/haproxy/haproxy.cfg"}},
		requirements: []requirement{{file: "haproxy", debianPackage: "haproxy"}},
		Address:      netip.MustParseAddrPort("10.77.0.60:3306"),
	}
}

// NginxExample returns the example of two nginx hosts with a check script.
func NginxExample() Example {
	return Example{
		dir: "nginx-pair", cluster: "www", initCommand: []string{"baton", "init", "--from", "www.yaml"},
		hosts:     []network.Host{{Name: "lb1", Number: 21}, {Name: "lb2", Number: 22}, {Name: witnessName, Number: 20}},
		witnesses: []string{witnessName},
		service: exampleProgram{name: "nginx", hosts: []string{"lb1", "lb2"}, port: 80, args: []string{"nginx"},
			files: map[string]string{"site.conf": exampleNginxSite, "check_nginx.sh": "/usr/local/bin/check_nginx.sh"}},
		requirements: []requirement{{file: "nginx", debianPackage: "nginx"}, {file: "curl", debianPackage: "curl"}},
		Address:      netip.MustParseAddrPort("10.77.0.60:80"),
	}
}

// WebServiceExample returns the example of a web service without a VIP, behind an nginx that has
// the standby node as a backup server.
func WebServiceExample() Example {
	return Example{
		dir: "web-service", cluster: "web", initCommand: []string{"baton", "init", "--from", "web.yaml"},
		hosts:     []network.Host{{Name: "web1", Number: 31}, {Name: "web2", Number: 32}, {Name: "px1", Number: 30}},
		witnesses: []string{"px1"},
		service: exampleProgram{name: "app", hosts: []string{"web1", "web2"}, port: 8080, args: []string{"/usr/local/bin/app.py"},
			files: map[string]string{"app.py": "/usr/local/bin/app.py"}},
		proxy: exampleProgram{name: "nginx", hosts: []string{"px1"}, port: 80, args: []string{"nginx"},
			files: map[string]string{"site.conf": exampleNginxSite, "upstream.conf": "/etc/nginx/baton/web.conf"}},
		requirements: []requirement{{file: "nginx", debianPackage: "nginx"}, {file: "/usr/bin/python3", debianPackage: "python3"}},
		Address:      netip.MustParseAddrPort("10.77.0.30:80"),
	}
}

// CheckRequirements returns an error for each program that the example needs and that is not
// installed.
func (e Example) CheckRequirements() error {
	var missing []error
	for _, n := range e.requirements {
		if _, err := n.find(); err != nil {
			missing = append(missing, fmt.Errorf("the example %s needs %s: install the package %s", e.dir, n.file, n.debianPackage))
		}
	}
	return errors.Join(missing...)
}
