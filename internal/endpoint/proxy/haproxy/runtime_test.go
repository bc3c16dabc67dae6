package haproxy

import "testing"

// The summary changes only when HAProxy's verdict changes, not with every check.
func TestHealthStatus_SummaryOmitsChangingDetails(t *testing.T) {
	for name, tt := range map[string]struct{ status, check, code, detail, want string }{
		"server up":                    {"UP", "L7OK", "200", "", "UP (L7OK/200)"},
		"server up, with check output": {"UP", "L7OK", "0", "11.4.2-MariaDB, 4711 sessions", "UP (L7OK/0)"},
		"server up, check running":     {"UP", "* L4OK", "", "", "UP (L4OK)"},
		"the last check has failed":    {"UP 2/3", "L4TOUT", "", "", ""},
		"server down": {"DOWN", "L4CON", "", "Connection refused",
			"DOWN (L4CON, Connection refused)"},
		"server down, one check passed": {"DOWN 1/2", "L4OK", "", "", "DOWN 1/2 (L4OK)"},
		"no health check":               {"no check", "", "", "", "no check"},
		"no statistics":                 {"", "", "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			servers := map[string]serverState{"db1": {name: "db1"}}
			addHealthStatus(servers, "# pxname,svname,status,check_status,check_code,last_chk,\nshop,db1,"+tt.status+","+tt.check+
				","+tt.code+",\""+tt.detail+"\",\n")
			if got := servers["db1"].health.summaryText(); got != tt.want {
				t.Errorf("summary is %q, want %q", got, tt.want)
			}
		})
	}
}

// HAProxy clears the detail of the previous check when the next check starts.
func TestHealthStatus_KeepsLastResultTextWhileCheckRuns(t *testing.T) {
	refused := healthStatus{status: "DOWN", check: "L4CON", detail: "Connection refused"}
	for name, tt := range map[string]struct {
		f    healthStatus
		want string
	}{
		"next check is running": {healthStatus{status: "DOWN", check: "L4CON", checkRunning: true},
			"DOWN (L4CON, Connection refused)"},
		"next check finished without detail": {healthStatus{status: "DOWN", check: "L4CON"}, "DOWN (L4CON)"},
		"next check finished with another detail": {healthStatus{status: "DOWN", check: "L4CON", detail: "No route to host"},
			"DOWN (L4CON, No route to host)"},
		"last check had another result": {healthStatus{status: "DOWN", check: "L4TOUT", checkRunning: true}, "DOWN (L4TOUT)"},
		"server is up again":            {healthStatus{status: "UP", check: "L4CON", checkRunning: true}, "UP (L4CON)"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tt.f.withPreviousDetail(refused).String(); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCanShutdownConnectingSessions_DependsOnHAProxyVersion(t *testing.T) {
	for version, want := range map[string]bool{"2.6.12-1+deb12u4\n\n": true, "3.0.11-1+deb13u4\n\n": false,
		"2.10.1": false, "1.8.4": true, "Unknown command. Please enter one of the following": true} {
		if got := canShutdownConnectingSessions(version); got != want {
			t.Errorf("%q: %t", version, got)
		}
	}
}

// The cases are values of srv_admin_state, whose bits the management guide defines.
func TestServerState_DerivesReadinessFromAdminState(t *testing.T) {
	for state, want := range map[string]bool{
		"0":  true,
		"1":  false, // in maintenance by command
		"4":  true,  // disabled in the configuration, but enabled since
		"5":  false,
		"8":  false, // drained by command
		"32": false, // its host name does not resolve
		"64": true,  // its host name was set through the runtime API
	} {
		servers, err := parseServerStates("1\n# be_name srv_name srv_addr srv_op_state srv_admin_state srv_port\nwrite current 10.77.0.11 2 " + state + " 3306\n")
		if err != nil || servers["current"].isReady() != want {
			t.Errorf("%s: %+v, %v, want ready = %t", state, servers, err, want)
		}
	}
}
