package legacyhook

import (
	"cmp"
	"net"
	"strconv"

	"github.com/baton-db/baton/internal/core/cluster"
)

// MHAOptions holds the values that are passed to MHA scripts in addition to the hosts.
type MHAOptions struct {
	SSHUser, SSHOptions string
	// SSHPort is the port of the nodes that SSHPorts does not list.
	SSHPort int
	// SSHHosts, SSHIPs and SSHPorts hold the ssh settings of single nodes, by node name.
	SSHHosts, SSHIPs map[string]string
	SSHPorts         map[string]int
	// PIDFile is the server's process ID file, which is passed to shutdown_script.
	PIDFile string
	// User and Password are passed to scripts that log in to the servers. If User is empty, neither
	// is passed.
	User, Password string
	// Conf is the path of a configuration file that is passed to report_script.
	Conf string
	// IsReachable reports whether an ssh server may be listening at HOST:PORT.
	IsReachable func(address string) bool
}

// MHAScriptNames returns the names of the supported MHA script parameters.
func MHAScriptNames() []string {
	return []string{"master_ip_failover_script", "master_ip_online_change_script", "report_script", "shutdown_script"}
}

// ScriptCalls returns the invocations of an MHA script for an event.
// master_ip_failover_script, report_script and shutdown_script run for failovers, and
// master_ip_online_change_script runs for switchovers.
func (m MHAOptions) ScriptCalls(e Event, parameter, script string) []ScriptCall {
	// The end of a switchover's "handoff" phase needs a call only if the switchover was rolled
	// back. The script is then called with --command=start for the old primary, to undo the earlier
	// --command=stop.
	endsHandoff := e.When == "after" && e.Phase == cluster.PhaseHandoff
	isRollback := endsHandoff && e.From != "" && e.From == e.To
	if !isRollback && (endsHandoff || !e.changesPrimary()) || e.Planned != (parameter == "master_ip_online_change_script") {
		return nil
	}
	from, to := e.server(e.From), e.server(e.To)
	orig := []string{"--orig_master_host=" + from.Host, "--orig_master_ip=" + from.IP.String(), "--orig_master_port=" + from.port()}
	next := []string{"--new_master_host=" + to.Host, "--new_master_ip=" + to.IP.String(), "--new_master_port=" + to.port()}
	stops := e.Phase != cluster.PhaseSteady && !isRollback
	orig, next = append(orig, m.sshArgs(from, "orig_master_")...), append(next, m.sshArgs(to, "new_master_")...)

	var args []string
	switch parameter {
	case "master_ip_failover_script":
		if stops {
			args = append(orig, m.stopOldMasterArgs(from)...)
			break
		}
		args = append([]string{"--command=start", "--ssh_user=" + m.SSHUser}, append(orig, next...)...)
		args = append(args, m.credentialArgs("new")...)
	case "master_ip_online_change_script":
		args = []string{"--command=start"}
		if stops {
			args = []string{"--command=stop"}
		}
		args = append(append(append(args, orig...), m.credentialArgs("orig")...), append(next, m.credentialArgs("new")...)...)
		args = append(args, "--orig_master_ssh_user="+m.SSHUser, "--new_master_ssh_user="+m.SSHUser, "--orig_master_is_new_slave")
	case "shutdown_script":
		args = append(m.stopOldMasterArgs(from), "--host="+from.Host, "--ip="+from.IP.String(), "--port="+from.port())
		args = append(args, m.sshArgs(from, "")...)
		if m.PIDFile != "" {
			args = append(args, "--pid_file="+m.PIDFile)
		}
	case "report_script":
		slaves := Event{Servers: e.Servers}
		slaves.Servers = nil
		for _, s := range e.Servers {
			if s.Node != e.From {
				slaves.Servers = append(slaves.Servers, s)
			}
		}
		args = []string{"--orig_master_host=" + from.Host, "--new_master_host=" + to.Host,
			"--new_slave_hosts=" + slaves.joinOtherServers(e.To, func(s Server) string { return s.Host }), "--conf=" + m.Conf,
			"--subject=" + e.Cluster + ": MySQL Master failover " + from.Host + " to " + to.Host + " succeeded",
			"--body=Master " + from.Host + " is down. " + to.Host + " took over."}
	}
	if m.SSHOptions != "" && parameter != "report_script" {
		args = append(args, "--ssh_options="+m.SSHOptions)
	}
	return []ScriptCall{{Args: shellCommand(script, args...), AllowedExitCode: 10}}
}

// stopOldMasterArgs returns the arguments with which MHA asks a script to stop the old
// master, over ssh if the host is reachable.
func (m MHAOptions) stopOldMasterArgs(old Server) []string {
	if _, ip, port := m.sshTarget(old); m.IsReachable(net.JoinHostPort(ip, strconv.Itoa(port))) {
		return []string{"--command=stopssh", "--ssh_user=" + m.SSHUser}
	}
	return []string{"--command=stop"}
}

// sshTarget returns the host name, IP address and port for ssh connections to a server's host. If
// the node has ssh_host but no ssh_ip, ip is the value of ssh_host.
func (m MHAOptions) sshTarget(s Server) (host, ip string, port int) {
	node := string(s.Node)
	return cmp.Or(m.SSHHosts[node], s.Host), cmp.Or(m.SSHIPs[node], m.SSHHosts[node], s.IP.String()), cmp.Or(m.SSHPorts[node], m.SSHPort, 22)
}

// sshArgs returns the script arguments for a server's ssh address and port. Like MHA, it
// omits an argument that has the default value, because scripts may reject arguments that they do
// not expect.
func (m MHAOptions) sshArgs(s Server, prefix string) (args []string) {
	host, ip, port := m.sshTarget(s)
	if host != s.Host || ip != s.IP.String() {
		args = append(args, "--"+prefix+"ssh_host="+host, "--"+prefix+"ssh_ip="+ip)
	}
	if port != 22 {
		args = append(args, "--"+prefix+"ssh_port="+strconv.Itoa(port))
	}
	return args
}

func (m MHAOptions) credentialArgs(prefix string) []string {
	if m.User == "" {
		return nil
	}
	return []string{"--" + prefix + "_master_user=" + m.User, "--" + prefix + "_master_password=" + m.Password}
}
