package legacyhook

import (
	"github.com/baton-db/baton/internal/core/cluster"
)

// MHA is what its scripts are told besides the hosts.
type MHA struct {
	SSHUser string
	// User and Password are for scripts that log in to the servers; empty: they get neither.
	User, Password string
	// Conf is a configuration file, which report_script hears of.
	Conf string
	// Reachable reports whether ssh to a host may work.
	Reachable func(Server) bool
}

// MHAScripts are the parameters whose scripts are called.
func MHAScripts() []string {
	return []string{"master_ip_failover_script", "master_ip_online_change_script", "report_script", "shutdown_script"}
}

// Calls calls a script of MHA's. master_ip_failover_script, report_script and shutdown_script are
// for failovers, master_ip_online_change_script is for planned switches.
func (m MHA) Calls(e Event, parameter, script string) []Call {
	if !e.moves() || e.Planned != (parameter == "master_ip_online_change_script") {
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
			args = append(orig, m.stop(from)...)
			break
		}
		args = append([]string{"--command=start", "--ssh_user=" + m.SSHUser}, append(orig, next...)...)
		args = append(args, m.account("new")...)
	case "master_ip_online_change_script":
		args = []string{"--command=start"}
		if stops {
			args = []string{"--command=stop"}
		}
		args = append(append(append(args, orig...), m.account("orig")...), append(next, m.account("new")...)...)
		args = append(args, "--orig_master_ssh_user="+m.SSHUser, "--new_master_ssh_user="+m.SSHUser, "--orig_master_is_new_slave")
	case "shutdown_script":
		args = append(m.stop(from), "--host="+from.Host, "--ip="+from.IP.String(), "--port="+from.port())
	case "report_script":
		slaves := Event{Servers: e.Servers}
		slaves.Servers = nil
		for _, s := range e.Servers {
			if s.Node != e.From {
				slaves.Servers = append(slaves.Servers, s)
			}
		}
		args = []string{"--orig_master_host=" + from.Host, "--new_master_host=" + to.Host,
			"--new_slave_hosts=" + slaves.others(e.To, func(s Server) string { return s.Host }), "--conf=" + m.Conf,
			"--subject=" + e.Cluster + ": MySQL Master failover " + from.Host + " to " + to.Host + " succeeded",
			"--body=Master " + from.Host + " is down. " + to.Host + " took over."}
	}
	return []Call{{Args: withArguments(script, args...), Proceed: 10}}
}

// stop is how MHA asks for the end of the old master, over ssh where that works.
func (m MHA) stop(old Server) []string {
	if m.Reachable(old) {
		return []string{"--command=stopssh", "--ssh_user=" + m.SSHUser}
	}
	return []string{"--command=stop"}
}

func (m MHA) account(of string) []string {
	if m.User == "" {
		return nil
	}
	return []string{"--" + of + "_master_user=" + m.User, "--" + of + "_master_password=" + m.Password}
}
