package lab

import (
	"bufio"
	"context"
	"fmt"
	"strings"
)

// haproxyEndpoints builds the HAProxy endpoints, which run on a separate host.
type haproxyEndpoints struct{ *Endpoints }

// runtimeAPIEndpoint returns a HAProxy with one backend server, whose address the agents set
// through the runtime API.
func (h haproxyEndpoints) runtimeAPIEndpoint() Endpoint {
	r := Endpoint{
		Name: "haproxy", Help: "a HAProxy whose backend server the agents set through the runtime API",
		supportsService: true,
		requirements:    []requirement{{file: "haproxy", debianPackage: "haproxy"}},
		configEntry: func() configSection {
			return configSection{"haproxy": configSection{"sockets": []string{h.runtimeAPIAddress()},
				"backend": "mysql-write", "server": "current"}}
		},
		clientTarget: h.prober.lookupByAddress(h.HAProxyAddress),
		redirect: func(ctx context.Context, to string) error {
			return h.runCommand(ctx, fmt.Sprintf("set server mysql-write/current addr %s port %d", h.address(to), h.publishedPort()))
		},
	}

	r.daemons = func() []daemon {
		d := h.newDaemon(r, "haproxy", fmt.Sprintf(`    stats socket ipv4@%s level admin
listen mysql-write
    bind %s:3306
    server current 127.0.0.1:1 disabled
`, h.runtimeAPIAddress(), h.address(servicesHost)))
		d.ready = func(ctx context.Context) error { return h.runCommand(ctx, "show info") }
		return []daemon{d}
	}
	return r
}

// HAProxyAddress returns the address that clients of the "haproxy" endpoint connect to.
func (l *Layout) HAProxyAddress() string { return l.DirectAddress(servicesHost) }

func (h haproxyEndpoints) runtimeAPIAddress() string { return h.address(servicesHost) + ":9999" }

// newDaemon describes a HAProxy process. config contains extra lines for the global section,
// followed by the listen sections.
func (h haproxyEndpoints) newDaemon(r Endpoint, name, config string) daemon {
	file := h.path(servicesHost, name+".cfg")
	global, sections, _ := strings.Cut(config, "listen ")
	text := "global\n    nbthread 1\n" + global + `defaults
    mode tcp
    timeout connect 1s
    timeout client 1h
    timeout server 1h
listen ` + sections
	return daemon{
		name: name, host: servicesHost, args: []string{r.programPath("haproxy"), "-db", "-f", file},
		files: map[string]string{file: text},
	}
}

// runCommand sends a command to the HAProxy runtime API.
func (h haproxyEndpoints) runCommand(ctx context.Context, command string) error {
	conn, err := h.net.DialContext(ctx, servicesHost, "tcp", h.runtimeAPIAddress())
	if err != nil {
		return fmt.Errorf("send HAProxy command %q: %w", command, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err = fmt.Fprintln(conn, command); err == nil {
		_, err = bufio.NewReader(conn).ReadString('\n')
	}
	if err != nil {
		return fmt.Errorf("send HAProxy command %q: %w", command, err)
	}
	return nil
}

const (
	checksPort     = 3307
	readChecksPort = 3308 // HAProxy port for read-only clients
)

// healthCheckEndpoint returns a HAProxy that uses the agents' HTTP health checks to find the
// primary and the replicas that may serve readers.
func (h haproxyEndpoints) healthCheckEndpoint() Endpoint {
	r := Endpoint{
		Name: "checks", Help: fmt.Sprintf("a HAProxy that polls the agents' health checks: /primary, and /replica for readers (port %d)", readChecksPort),
		requirements: []requirement{{file: "haproxy", debianPackage: "haproxy"}},
		clientTarget: h.prober.lookupByAddress(func() string { return fmt.Sprintf("%s:%d", h.address(servicesHost), checksPort) }),
	}

	r.daemons = func() []daemon {
		var servers strings.Builder
		for _, n := range h.DataNodes() {
			fmt.Fprintf(&servers, "    server %s %s:%d\n", n, h.address(n), Port)
		}
		return []daemon{h.newDaemon(r, "haproxy-checks", fmt.Sprintf(`listen mysql-write
    bind %[1]s:%[2]d
    option httpchk OPTIONS /primary
    default-server check port %[3]d inter 200ms fastinter 100ms fall 2 rise 1 on-marked-down shutdown-sessions
%[4]slisten mysql-read
    bind %[1]s:%[5]d
    option httpchk OPTIONS /replica?lag=%[6]s
    default-server check port %[3]d inter 200ms fastinter 100ms fall 2 rise 1 on-marked-down shutdown-sessions
%[4]s`, h.address(servicesHost), checksPort, HTTPPort, servers.String(), readChecksPort, readerMaxLag))}
	}
	return r
}

// ReadersAddress returns the address on which the HAProxy of the "checks" endpoint accepts
// read-only clients.
func (l *Layout) ReadersAddress() string {
	return fmt.Sprintf("%s:%d", l.address(servicesHost), readChecksPort)
}
