package importer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

var databaseNamePattern = regexp.MustCompile(`(?i)mysql|maria`)

// importVirtualServer takes the database servers from the real_server blocks of a virtual_server.
func (k *keepalivedImporter) importVirtualServer(block keepalivedStatement) {
	name := strings.Join(block.words, " ")
	k.recordSetting(Setting{File: block.file, Line: block.line, Name: name, Outcome: NoEquivalent,
		Why: "keepalived can continue to balance the load, without managing the addresses"})
	servers := slices.DeleteFunc(slices.Clone(block.body), func(s keepalivedStatement) bool { return s.words[0] != "real_server" || len(s.words) < 2 })
	hasDataFlags := slices.ContainsFunc(k.flagValues.Nodes, func(n config.Node) bool { return n.Role == cluster.DataRole })
	for _, s := range servers {
		one := Setting{File: s.file, Line: s.line, Name: name + ".real_server", Value: s.arguments(), Outcome: NoEquivalent}
		ip, port := parseIP(s.words[1]), lastWordAsPort(s)
		isDatabase := port == k.defaultServerPort() || lastWordAsPort(block) == k.defaultServerPort() || databaseNamePattern.MatchString(s.childArguments("notify_down"))
		switch {
		case !ip.IsValid() || ip.IsLoopback() || len(block.words) > 1 && ip == parseIP(block.words[1]):
			one.Why = "it is not the address of one host: pass the server with --data"
		case hasDataFlags && k.dataNodeNamed(ip.String()) == nil:
			one.Why = "--data does not name this server"
		case !hasDataFlags && !isDatabase:
			one.Why = "the port is not the database's: if this is a database server, pass it with --data"
		default:
			n := k.findOrAddNodeByIP(ip.String())
			if isDatabase && n.port == 0 {
				n.port = port
			}
			// If there is only one real_server and it has a notify_down script, the host monitors
			// its own server and gives up the VIP when that server fails. That server is therefore
			// this host.
			if _, hasScript := s.findChild("notify_down"); hasScript && len(servers) == 1 && k.host.node == nil {
				k.host.node = n
			}
			one.markImported("nodes", "")
			one.Why = "Baton's health checks replace its checks and scripts"
		}
		k.recordSetting(one)
	}
}

// lastWordAsPort returns the port at the end of a virtual_server or real_server line, or 0.
func lastWordAsPort(s keepalivedStatement) int {
	port, _ := strconv.Atoi(s.words[len(s.words)-1])
	return port
}
