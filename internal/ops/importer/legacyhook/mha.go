package legacyhook

import (
	"github.com/baton-db/baton/internal/core/cluster"
)

// MHA holds the values that are passed to MHA scripts in addition to the hosts.
type MHA struct {
	SSHUser string
	// User and Password are passed to scripts that log in to the servers. If User is empty, neither
	// is passed.
	User, Password string
	// Conf is the path of a configuration file that is passed to report_script.
	Conf string
	// IsReachable reports whether a host may be reachable over ssh.
	IsReachable func(Server) bool
}

// MHAScripts returns the names of the supported MHA script parameters.
func MHAScripts() []string {
	return []string{"master_ip_failover_script", "master_ip_online_change_script", "report_script", "shutdown_script"}
}

// ScriptCalls returns the invocations of an MHA script for an event. master_ip_failover_script,
// report_script and shutdown_script run for failovers, and master_ip_online_change_script runs for
// switchovers.
func (m MHA) ScriptCalls(e Event, parameter, script string) []ScriptCall {
	if !e.changesPrimary() || e.Planned != (parameter == "master_ip_online_change_script") {
		return nil
	}
	from, to := e.server(e.From), e.server(e.To)
	orig := []string{"--orig_master_host=" + from.Host, "--orig_master_ip=" + from.IP.String(), "--orig_master_port=" + from.port()}
	next := []string{"--new_master_host=" + to.Host, "--new_master_ip=" + to.IP.String(), "--new_master_port=" + to.port()}
	stops := e.Phase != cluster.PhaseSteady

	var args []string
	switch parameter {
	case "master_ip_failover_script":
		if stops {
			args = append(orig, m.stopOldMasterArgs(from)...)
			break
		}
		args = append([]string{"--command=start", "--ssh_user=" + m.SSHUser}, append(orig, next...)...)
		args = append(args, m.accountArgs("new")...)
	case "master_ip_online_change_script":
		args = []string{"--command=start"}
		if stops {
			args = []string{"--command=stop"}
		}
		args = append(append(append(args, orig...), m.accountArgs("orig")...), append(next, m.accountArgs("new")...)...)
		args = append(args, "--orig_master_ssh_user="+m.SSHUser, "--new_master_ssh_user="+m.SSHUser, "--orig_master_is_new_slave")
	case "shutdown_script":
		args = append(m.stopOldMasterArgs(from), "--host="+from.Host, "--ip="+from.IP.String(), "--port="+from.port())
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
	return []ScriptCall{{Args: shellCommand(script, args...), AllowedExitCode: 10}}
}

// stopOldMasterArgs returns the arguments with which MHA asks a script to stop the old master, over ssh if
// the host is reachable.
func (m MHA) stopOldMasterArgs(old Server) []string {
	if m.IsReachable(old) {
		return []string{"--command=stopssh", "--ssh_user=" + m.SSHUser}
	}
	return []string{"--command=stop"}
}

func (m MHA) accountArgs(of string) []string {
	if m.User == "" {
		return nil
	}
	return []string{"--" + of + "_master_user=" + m.User, "--" + of + "_master_password=" + m.Password}
}
