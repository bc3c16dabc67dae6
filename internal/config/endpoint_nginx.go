package config

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
)

// Nginx configures an upstream of the nginx on each host.
type Nginx struct {
	File     string   `key:"file"`
	Upstream string   `key:"upstream"`
	Port     int      `key:"port"`
	PIDFile  string   `key:"pid_file"`
	Check    []string `key:"check"`
	Reload   []string `key:"reload"`
	Through  string   `key:"through"`
}

func nginxKeys() []Key {
	return []Key{
		newKey("endpoints[].nginx.file", File).sameOnAllNodes().withExample("/etc/nginx/baton/shop.conf").
			requiredWithRemedy("specify the file that nginx includes, such as /etc/nginx/baton/shop.conf").
			withDoc("The file that defines an upstream for the nginx on each host in nodes:. Include it in a stream or http block. Baton replaces the file atomically and reloads nginx. If nginx rejects the file, the previous one is restored."),
		newKey("endpoints[].nginx.upstream", Text).sameOnAllNodes().withExample("shop_primary").
			requiredWithRemedy("specify the upstream name, such as shop_primary").
			withFormat(upstreamNamePattern.MatchString, "is not a valid upstream name", "use letters, digits, _, . and -").
			withDoc("The upstream's name, for proxy_pass."),
		newKey("endpoints[].nginx.port", Integer).withDefault("0").withRange("0", "65535").withUnitName("TCP port").sameOnAllNodes().
			withDoc("The port on the primary's host that nginx connects to. 0 means the port of the database server."),
		newKey("endpoints[].nginx.pid_file", File).withDefault("/run/nginx.pid").sameOnAllNodes().
			withDoc("The PID file of nginx. Baton sends SIGHUP to that process to reload it, and monitors its workers."),
		newKey("endpoints[].nginx.check", StringList).sameOnAllNodes().withExample("[/usr/local/nginx/sbin/nginx, -t, -q]").asCommand().
			withDoc("The command that tests the nginx configuration. It runs without a shell. If empty, nginx -t -q."),
		newKey("endpoints[].nginx.reload", StringList).sameOnAllNodes().withExample("[systemctl, reload, nginx]").asCommand().
			withDoc("A command that reloads nginx, used instead of the signal."),
		newKey("endpoints[].nginx.through", Text).sameOnAllNodes().withExample("127.0.0.1:3306").
			withFormat(isPathOrAddressWithPort, "is neither an address with a port nor a path",
				"specify where nginx listens for that upstream, such as 127.0.0.1:3306").
			withDoc("Where nginx accepts clients for that upstream: an address with a port, or the path of a socket. After each failover or switchover, Baton connects there once and waits for the greeting of a database server; the timeline shows the result. The server counts this as one aborted connection. If empty, Baton checks only the file and the nginx workers."),
	}
}

var upstreamNamePattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

func isPathOrAddressWithPort(text string) bool {
	_, err := netip.ParseAddrPort(text)
	return err == nil || filepath.IsAbs(text)
}

func (l *loader) validateNginx(block string, endpoint Endpoint) {
	n := endpoint.Nginx
	if filepath.Base(n.File) == "nginx.conf" {
		l.reportError(block+".file", "is the main nginx configuration file and would be overwritten",
			"specify a file that it includes, such as /etc/nginx/baton/shop.conf")
	}
	if isPathOrAddressWithPort(n.Through) && n.Port != 0 {
		l.reportError(block+".through", fmt.Sprintf("expects the greeting of a database server, but the upstream points to port %d", n.Port), "remove either through or port")
	}
}

// checkProxies verifies the commands and directories that this node's nginx and MySQL Router
// endpoints need. It returns only warnings, because the cluster can run without these proxies.
func (c *Config) checkProxies() Findings {
	var found Findings
	for i, e := range c.Endpoints {
		if !c.ManagesEndpoint(i) {
			continue
		}
		kind, file := c.EndpointKindOf(i), ""
		block := entryPath("endpoints", i, kind)
		switch kind {
		case "nginx":
			file = e.Nginx.File
			found = append(found, c.checkCommand(block+".check", e.Nginx.CheckCommand())...)
			found = append(found, c.checkCommand(block+".reload", e.Nginx.Reload)...)
		case "mysqlrouter":
			file = e.MySQLRouter.File
			found = append(found, c.checkCommand(block+".restart", e.MySQLRouter.RestartCommand())...)
		default:
			continue
		}

		found = append(found, c.checkDirectory(block+".file", filepath.Dir(file))...)
	}
	return found.asWarnings()
}

// CheckCommand returns the command that tests the nginx configuration.
func (n Nginx) CheckCommand() []string { return commandOrDefault(n.Check, "nginx", "-t", "-q") }
