package haproxy

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
)

// This file implements HAProxy's runtime API (management guide, section 9.3). The client sends one
// line of commands, separated by semicolons. HAProxy sends the responses, each followed by an empty
// line, and closes the connection.

// maxResponseSize limits the size of a response. "show sess" prints about 400 bytes per session.
const maxResponseSize = 256 << 20

// sendCommand sends one command line and returns the response.
func sendCommand(ctx context.Context, socket, line string) (string, error) {
	conn, err := endpoint.Dial(ctx, socket)
	if err != nil {
		return "", fmt.Errorf("connect to HAProxy's runtime API: %w", err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, line+"\n"); err != nil {
		return "", fmt.Errorf("run %q: %w", line, endpoint.PreferContextError(ctx, err))
	}
	answer, err := io.ReadAll(io.LimitReader(conn, maxResponseSize))
	if err != nil {
		return "", fmt.Errorf("run %q: %w", line, endpoint.PreferContextError(ctx, err))
	}
	if denied := strings.TrimSpace(string(answer)); strings.HasPrefix(denied, "Permission denied") {
		return "", fmt.Errorf("run %q: permission denied: the `stats socket` needs `level admin`", line)
	}
	return string(answer), nil
}

// serverState is the current state of one server in an HAProxy backend.
type serverState struct {
	name       string
	addr       netip.AddrPort
	adminState uint64 // HAProxy's srv_admin_state column
	down       bool   // HAProxy considers the server down and sends it no clients, even if it is ready
	health     healthStatus
}

// healthStatus is the result of HAProxy's own health checks for a server, as the text that HAProxy
// reports. It is empty if the result is unknown.
type healthStatus struct {
	status       string // HAProxy's server status, such as UP, or UP 1/3 if recent checks disagree
	check        string // status and code of the last check
	detail       string // result text of the last check
	checkRunning bool   // a health check is running, so HAProxy omits the result text
}

// withPreviousDetail copies the result text from the previous health status if a check is running
// and the status is otherwise unchanged. HAProxy omits that text during a check.
func (f healthStatus) withPreviousDetail(before healthStatus) healthStatus {
	if f.checkRunning && f.detail == "" && f.status == before.status && f.check == before.check {
		f.detail = before.detail
	}
	return f
}

// String returns the status, the last check and its detail.
func (f healthStatus) String() string {
	switch {
	case f.status == "" || f.check == "":
		return f.status
	case f.detail == "":
		return fmt.Sprintf("%s (%s)", f.status, f.check)
	}
	return fmt.Sprintf("%s (%s, %s)", f.status, f.check, f.detail)
}

// summaryText returns the health status that is shown to operators. For a server that is up, it
// omits the result text of the last check. If the server is still up but recent checks have failed
// (such as UP 1/3), it returns "". The omitted information changes constantly and does not affect
// routing.
func (f healthStatus) summaryText() string {
	if up, failing := strings.CutPrefix(f.status, "UP "); failing && strings.Contains(up, "/") {
		return ""
	}
	if f.status == "UP" {
		f.detail = ""
	}
	return f.String()
}

// The bits of srv_admin_state (management guide, "show servers state").
const (
	maintenanceMask = 0x01 | 0x02 | 0x20 // Forced, inherited or for a missing address; 0x04 and 0x40 only show the origin.
	drainingMask    = 0x08 | 0x10
)

// isReady reports whether the administrative state allows HAProxy to send clients to the server.
func (s serverState) isReady() bool { return s.adminState&(maintenanceMask|drainingMask) == 0 }

// inMaintenance reports whether the server is in maintenance. HAProxy then sends it no clients, not
// even those with session persistence.
func (s serverState) inMaintenance() bool { return s.adminState&maintenanceMask != 0 }

// Columns of "show servers state", format 1.
const (
	srvName       = "srv_name"
	srvAddress    = "srv_addr"
	srvPort       = "srv_port"
	srvOpState    = "srv_op_state"
	srvAdminState = "srv_admin_state"
)

// Column names in the header of "show stat", and the type filter that selects servers.
const (
	statServer     = "svname"
	statStatus     = "status"
	statCheck      = "check_status"
	statCode       = "check_code"
	statLastCheck  = "last_chk"
	statTypeServer = "4"
)

// readServers reads the servers of a backend. If withHealthStatus is true, it also reads their
// health status, which takes twice as long.
func readServers(ctx context.Context, socket, backend string, withHealthStatus bool) (map[string]serverState, error) {
	line := "show servers state " + backend
	all := line
	if withHealthStatus {
		all += "; show stat " + backend + " " + statTypeServer + " -1"
	}
	answer, err := sendCommand(ctx, socket, all)
	if err != nil {
		return nil, err
	}
	state, stat, _ := strings.Cut(answer, "\n\n")
	servers, err := parseServerStates(state)
	if err != nil {
		return nil, fmt.Errorf("run %q: %w", line, err)
	}
	addHealthStatus(servers, stat)
	return servers, nil
}

// addHealthStatus adds the health status from the output of "show stat" to servers. Missing
// statistics are ignored, because no decision depends on them.
func addHealthStatus(servers map[string]serverState, stat string) {
	lines := csv.NewReader(strings.NewReader(strings.TrimPrefix(stat, "# ")))
	lines.FieldsPerRecord, lines.LazyQuotes = -1, true
	all, err := lines.ReadAll()
	if err != nil || len(all) < 2 {
		return
	}
	for _, values := range all[1:] {
		field := func(name string) string {
			if i := slices.Index(all[0], name); i >= 0 && i < len(values) {
				return values[i]
			}
			return ""
		}

		s, ok := servers[field(statServer)]
		if !ok {
			continue
		}
		s.health.status = field(statStatus)
		s.health.check, s.health.checkRunning = strings.CutPrefix(field(statCheck), "* ")
		if code := field(statCode); s.health.check != "" && code != "" {
			s.health.check += "/" + code
		}
		if detail := field(statLastCheck); detail != "" {
			s.health.detail = truncateText(detail)
		}
		servers[s.name] = s
	}
}

func parseServerStates(answer string) (map[string]serverState, error) {
	lines := strings.Split(strings.TrimSpace(answer), "\n")
	if len(lines) < 2 || lines[0] != "1" || !strings.HasPrefix(lines[1], "# ") {
		return nil, fmt.Errorf("unexpected response %q", truncateText(answer))
	}
	columns := strings.Fields(lines[1])[1:]
	servers := map[string]serverState{}
	for _, l := range lines[2:] {
		values := strings.Fields(l)
		field := func(name string) string {
			if i := slices.Index(columns, name); i >= 0 && i < len(values) {
				return values[i]
			}
			return ""
		}

		admin, err := strconv.ParseUint(field(srvAdminState), 10, 64)
		if err != nil || field(srvName) == "" {
			return nil, fmt.Errorf("unexpected response %q", truncateText(l))
		}
		s := serverState{name: field(srvName), adminState: admin, down: field(srvOpState) == "0"}
		if address, err := netip.ParseAddr(field(srvAddress)); err == nil {
			port, _ := strconv.ParseUint(field(srvPort), 10, 16) // on error the port is 0, which matches no node
			s.addr = netip.AddrPortFrom(address, uint16(port))
		}
		servers[s.name] = s
	}
	return servers, nil
}

// successPrefixes are the prefixes of responses that are not errors, for all HAProxy versions.
var successPrefixes = []string{"IP changed from", "port changed from", "no need to change",
	"nothing changed", "No such session"}

// runCommands sends commands in one line, so that HAProxy executes them back to back. It returns an
// error if HAProxy rejects one.
func runCommands(ctx context.Context, socket string, commands []string) error {
	line := strings.Join(commands, "; ")
	answer, err := sendCommand(ctx, socket, line)
	if err != nil {
		return err
	}
	for reply := range strings.Lines(answer) {
		reply = strings.TrimSpace(reply)
		if reply != "" && !slices.ContainsFunc(successPrefixes, func(begins string) bool { return strings.HasPrefix(reply, begins) }) {
			return fmt.Errorf("run %q: unexpected response %q", line, truncateText(reply))
		}
	}
	return nil
}

func truncateText(s string) string {
	s = strings.TrimSpace(s)
	const maxLen = 200
	if len(s) > maxLen {
		return s[:maxLen] + "…"
	}
	return s
}
