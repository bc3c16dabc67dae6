package config

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// MySQLRouter configures a routing section of the MySQL Router that runs on each host.
type MySQLRouter struct {
	File         string   `key:"file"`
	Routing      string   `key:"routing"`
	Listen       string   `key:"listen"`
	PIDFile      string   `key:"pid_file"`
	Restart      []string `key:"restart"`
	User         string   `key:"user"`
	PasswordFile string   `key:"password_file"`
}

func mysqlRouterKeys() []Key {
	return []Key{
		newKey("endpoints[].mysqlrouter.file", File).sameOnAllNodes().withExample("/etc/mysqlrouter/shop.conf").
			asRequiredWithHint("specify the extra configuration file that the router is started with, such as /etc/mysqlrouter/shop.conf").
			withDoc("The file with the destinations of a routing section (without metadata cache) of the MySQL Router on each host in nodes:. Start the router with this file as --extra-config. Baton replaces the file atomically and restarts the router, because it reads destinations only at startup. If the router fails to start, the previous file is restored."),
		newKey("endpoints[].mysqlrouter.routing", Text).sameOnAllNodes().withExample("shop_primary").
			asRequiredWithHint("specify the section key, such as shop_primary for [routing:shop_primary]").
			withFormat(routingKeyPattern.MatchString, "is not a valid section key", "use the part after routing:, which consists of letters, digits and _").
			withDoc("The section key: shop_primary for [routing:shop_primary]. All options except destinations and routing_strategy belong in the router's main configuration."),
		newKey("endpoints[].mysqlrouter.listen", Text).sameOnAllNodes().withExample("127.0.0.1:6446").
			asRequiredWithHint("specify the address on which the section listens, such as 127.0.0.1:6446").
			withFormat(isIPAddressWithPort, "is not an IP address with a port", "use a value such as 127.0.0.1:6446").
			withDoc("The address and port at which clients on this host reach the section."),
		newKey("endpoints[].mysqlrouter.pid_file", File).withDefault("/run/mysqlrouter/mysqlrouter.pid").sameOnAllNodes().
			withDoc("The router's PID file (pid_file in its [DEFAULT] section)."),
		newKey("endpoints[].mysqlrouter.restart", StringList).sameOnAllNodes().withExample("[systemctl, restart, mysqlrouter@shop]").asCommand().
			withDoc("The command that restarts the router. It runs without a shell. If empty, Baton runs systemctl restart mysqlrouter."),
		newKey("endpoints[].mysqlrouter.user", Text).sameOnAllNodes().withExample("baton_router").
			withDoc("A database account, which needs no privileges. Baton logs in with this account twice: through the router, and directly at the primary. Both connections must reach the same server. If empty, Baton checks only the router's process."),
		newKey("endpoints[].mysqlrouter.password_file", File).sameOnAllNodes().withDoc("The file that contains the account's password."),
	}
}

var routingKeyPattern = regexp.MustCompile(`^[A-Za-z0-9_]+$`)

func (l *loader) validateMySQLRouter(block string, endpoint Endpoint) {
	m := endpoint.MySQLRouter
	if base := filepath.Base(m.File); strings.TrimSuffix(base, filepath.Ext(base)) == "mysqlrouter" {
		l.reportError(block+".file", "is MySQL Router's main configuration file and would be overwritten",
			"specify a separate file that is passed with --extra-config, such as /etc/mysqlrouter/shop.conf")
	}
	if limit := endpoint.Timeout; limit > 0 && limit < routerRestartTime {
		l.reportWarning(block, fmt.Sprintf("a restart that takes longer than %s is rolled back and retried indefinitely", FormatDuration(limit)),
			"set a longer timeout for the endpoint, such as 10s")
	}
	l.validateLogin(block, m.User, m.PasswordFile)
}

// routerRestartTime is how long a restart of MySQL Router may take on a busy host.
const routerRestartTime = 5 * time.Second

// RestartCommand returns the command that restarts the router.
func (m MySQLRouter) RestartCommand() []string {
	return commandOrDefault(m.Restart, "systemctl", "restart", "mysqlrouter")
}
