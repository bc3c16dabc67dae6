package lab

import (
	"bufio"
	"context"
	"fmt"
	"strings"
)

// haproxies run on a host of their own.
type haproxies struct{ *Endpoints }

// one is a HAProxy whose one server is set over its runtime API.
func (h haproxies) one() Endpoint {
	r := Endpoint{
		Name: "haproxy", Help: "a HAProxy whose server is set over the runtime API",
		needs: []need{{file: "haproxy", pack: "haproxy"}},
		entry: func() section {
			return section{"haproxy": section{"sockets": []string{h.runtimeAPI()},
				"backend": "mysql-write", "server": "current"}}
		},
		leads: h.visitor.at(h.HAProxyAddress),
		meddle: func(ctx context.Context, to string) error {
			return h.says(ctx, fmt.Sprintf("set server mysql-write/current addr %s port %d", h.address(to), Port))
		},
	}

	r.daemons = func() []daemon {
		d := h.daemon(r, "haproxy", fmt.Sprintf(`    stats socket ipv4@%s level admin
listen mysql-write
    bind %s:3306
    server current 127.0.0.1:1 disabled
`, h.runtimeAPI(), h.address(servicesName)))
		d.ready = func(ctx context.Context) error { return h.says(ctx, "show info") }
		return []daemon{d}
	}
	return r
}

// HAProxyAddress is where clients of the endpoint haproxy connect.
func (l *Layout) HAProxyAddress() string { return l.DirectAddress(servicesName) }

func (h haproxies) runtimeAPI() string { return h.address(servicesName) + ":9999" }

// daemon is one with those lines of its global section, and more sections.
func (h haproxies) daemon(r Endpoint, name, config string) daemon {
	file := h.path(servicesName, name+".cfg")
	global, sections, _ := strings.Cut(config, "listen ")
	text := "global\n    nbthread 1\n" + global + `defaults
    mode tcp
    timeout connect 1s
    timeout client 1h
    timeout server 1h
listen ` + sections
	return daemon{
		name: name, host: servicesName, args: []string{r.program("haproxy"), "-db", "-f", file},
		files: map[string]string{file: text},
	}
}

// says has HAProxy carry a command out.
func (h haproxies) says(ctx context.Context, command string) error {
	conn, err := h.net.DialContext(ctx, servicesName, "tcp", h.runtimeAPI())
	if err != nil {
		return fmt.Errorf("tell HAProxy %q: %w", command, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err = fmt.Fprintln(conn, command); err == nil {
		_, err = bufio.NewReader(conn).ReadString('\n')
	}
	if err != nil {
		return fmt.Errorf("tell HAProxy %q: %w", command, err)
	}
	return nil
}

const (
	checksPort     = 3307
	readChecksPort = 3308 // of readers
)

// checks is a HAProxy that asks the agents itself, over HTTP, which server is the primary, and
// which replicas readers may be led to.
func (h haproxies) checks() Endpoint {
	r := Endpoint{
		Name: "checks", Help: fmt.Sprintf("a HAProxy that asks every agent's /primary itself, and /replica for readers (port %d)", readChecksPort),
		needs: []need{{file: "haproxy", pack: "haproxy"}},
		leads: h.visitor.at(func() string { return fmt.Sprintf("%s:%d", h.address(servicesName), checksPort) }),
	}

	r.daemons = func() []daemon {
		var servers strings.Builder
		for _, n := range h.DataNodes() {
			fmt.Fprintf(&servers, "    server %s %s:%d\n", n, h.address(n), Port)
		}
		return []daemon{h.daemon(r, "haproxy-checks", fmt.Sprintf(`listen mysql-write
    bind %[1]s:%[2]d
    option httpchk OPTIONS /primary
    default-server check port %[3]d inter 200ms fastinter 100ms fall 2 rise 1 on-marked-down shutdown-sessions
%[4]slisten mysql-read
    bind %[1]s:%[5]d
    option httpchk OPTIONS /replica?lag=%[6]s
    default-server check port %[3]d inter 200ms fastinter 100ms fall 2 rise 1 on-marked-down shutdown-sessions
%[4]s`, h.address(servicesName), checksPort, HTTPPort, servers.String(), readChecksPort, readersLag))}
	}
	return r
}

// ReadersAddress is where the HAProxy of the endpoint checks takes readers.
func (l *Layout) ReadersAddress() string {
	return fmt.Sprintf("%s:%d", l.address(servicesName), readChecksPort)
}
