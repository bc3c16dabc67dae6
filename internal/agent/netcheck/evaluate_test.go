package netcheck

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

const (
	macDB1, macDB2, macDB3 = "02:00:00:00:00:11", "02:00:00:00:00:12", "02:00:00:00:00:13"
	macOther, macForeign   = "02:00:00:00:01:12", "00:50:56:00:00:99"
)

// newPrimaryView returns the local view of db2, which has the VIP, and that VIP.
func newPrimaryView() (vipReportEvaluator, netip.Addr) {
	ip := netip.MustParseAddr("10.77.0.10")
	facts := map[cluster.NodeName]cluster.Fact{"db1": {MACs: []string{macDB1}}, "db2": {MACs: []string{macDB2}},
		"db3": {MACs: []string{macDB3}}}
	return vipReportEvaluator{self: "db2", vipPlacements: map[netip.Addr]vip.BoundLocation{ip: {MAC: macDB2, OtherMACs: []string{macOther}}},
		nodesByMAC: cluster.NodesByMAC(facts)}, ip
}

func repliesFrom(macs ...string) []vip.NeighbourReply {
	var all []vip.NeighbourReply
	for i, m := range macs {
		all = append(all, vip.NeighbourReply{MAC: m, Latency: time.Duration(i+1) * 1500 * time.Microsecond})
	}
	return all
}

func TestVIPCheck_FindsProblemsInARPAndNDPLookups(t *testing.T) {
	for name, tt := range map[string]struct {
		lookup       vip.LookupResult
		wantProblems map[cluster.Reason]string
		wantText     string
	}{
		"the primary answers": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2)}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		"the neighbour cache also has the primary": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2), Cached: macDB2}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		"the primary answers with two of its interfaces": {
			vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2, macOther), Cached: macOther}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms and with 02:00:00:00:01:12, 3 ms"},
		"the node is in another network": {vip.LookupResult{}, nil, "10.77.0.10 is not in any of its networks"},
		"the check fails": {vip.LookupResult{Interface: "eth0", Error: "operation not permitted"}, nil,
			"10.77.0.10: check failed: operation not permitted"},
		"no host answers": {vip.LookupResult{Interface: "eth0"}, map[cluster.Reason]string{
			cluster.AddressUnverified: "no host answers for 10.77.0.10 (seen from db3)"}, "no host answers for 10.77.0.10"},
		"a node answers, too": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2, macDB1)}, map[cluster.Reason]string{
			cluster.AddressDuplicate: "db1 (02:00:00:00:00:11) also answers for 10.77.0.10 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms and with 02:00:00:00:00:11 (db1), 3 ms"},
		"a foreign host also answers": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macForeign, macDB2)},
			map[cluster.Reason]string{
				cluster.AddressOnUnmanagedHost: "00:50:56:00:00:99 also answers for 10.77.0.10: it is not a node of this cluster (seen from db3)"},
			"10.77.0.10 answers with 00:50:56:00:00:99, 1.5 ms and with 02:00:00:00:00:12, 3 ms"},
		"only the previous primary answers": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB1)}, map[cluster.Reason]string{
			cluster.AddressDuplicate:  "db1 (02:00:00:00:00:11) also answers for 10.77.0.10 (seen from db3)",
			cluster.AddressUnverified: "db2 does not answer for 10.77.0.10 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:11 (db1), 1.5 ms"},
		"the neighbour cache has the previous primary": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2), Cached: macDB1},
			map[cluster.Reason]string{
				cluster.AddressUnverified: "packets for 10.77.0.10 still go to 02:00:00:00:00:11 (db1) (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 02:00:00:00:00:11 (db1))"},
		"a permanent neighbour entry exists": {vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2), Cached: macForeign,
			CachedIsStatic: true}, map[cluster.Reason]string{
			cluster.AddressUnverified: "a permanent neighbour entry sends packets for 10.77.0.10 to 00:50:56:00:00:99 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 00:50:56:00:00:99)"},
		"the checking node has the VIP itself": {vip.LookupResult{Interface: "eth0", LocalCopies: []string{"10.77.0.10/24 on eth0"}},
			map[cluster.Reason]string{
				cluster.AddressDuplicate: "db3 also has 10.77.0.10/24 on eth0"}, "it has 10.77.0.10/24 on eth0 itself"},
	} {
		t.Run(name, func(t *testing.T) {
			m, ip := newPrimaryView()
			tt.lookup.IP = ip
			report := vipCheckReport{node: "db3", CheckResponse: CheckResponse{Lookups: []vip.LookupResult{tt.lookup}}}
			now := m.evaluate([]vipCheckReport{report})

			// A problem is reported only if it is found twice in a row.
			if got := persistentProblems(vipProblems{}, now); len(got) > 0 {
				t.Errorf("reported after one check: %v", got)
			}
			got := persistentProblems(now, now)
			if len(got) == 0 {
				got = nil
			}
			if diff := cmp.Diff(tt.wantProblems, got); diff != "" {
				t.Error(diff)
			}
			if (len(now.affectedIPs) > 0) != (len(tt.wantProblems) > 0) {
				t.Errorf("announced again: %v", now.affectedIPs)
			}
			outcome, text := m.describeReportForTimeline(report)
			if text != tt.wantText || (outcome == timeline.OutcomeFailed) != (len(tt.wantProblems) > 0) {
				t.Errorf("on the timeline: %s, %q, want %q", outcome, text, tt.wantText)
			}
		})
	}
}

func TestVIPCheck_TimelineShowsLoginThroughVIP(t *testing.T) {
	for name, tt := range map[string]struct {
		LoginResult
		outcome  timeline.Outcome
		wantText string
	}{
		"the primary": {LoginResult{Server: 12, After: 2 * time.Millisecond}, timeline.OutcomeOK,
			"a login through 10.77.0.10 reaches db2, 2 ms"},
		"the previous primary": {LoginResult{Server: 11, After: 2 * time.Millisecond}, timeline.OutcomeFailed,
			"a login through 10.77.0.10 reaches db1, 2 ms"},
		"a foreign server": {LoginResult{Server: 99}, timeline.OutcomeFailed,
			"a login through 10.77.0.10 reaches a server with ID 99, which is not in this cluster"},
		"no server": {LoginResult{Failure: "connection refused"}, timeline.OutcomeFailed,
			"a login through 10.77.0.10 fails: connection refused"},
		"a service": {LoginResult{Port: 80, After: 2 * time.Millisecond}, timeline.OutcomeOK,
			"a connection to 10.77.0.10:80 is accepted, 2 ms"},
		"no service": {LoginResult{Port: 80, Failure: "connection refused"}, timeline.OutcomeFailed,
			"a connection to 10.77.0.10:80 fails: connection refused"},
		"a server that denies access": {LoginResult{Failure: "Access denied", Denied: true}, timeline.OutcomeOK,
			"a server responds to a login through 10.77.0.10, but rejects it: Access denied"},
	} {
		t.Run(name, func(t *testing.T) {
			m, ip := newPrimaryView()
			m.nodesByID = nodesByServerID(map[cluster.NodeName]cluster.Fact{
				"db1": {Server: cluster.ServerFact{ID: 11}}, "db2": {Server: cluster.ServerFact{ID: 12}}, "w1": {}})
			tt.IP = ip
			if outcome, text := m.describeReportForTimeline(vipCheckReport{node: "db3", CheckResponse: CheckResponse{Logins: []LoginResult{tt.LoginResult}}}); outcome != tt.outcome ||
				text != tt.wantText {
				t.Errorf("%s: %q, want %s: %q", outcome, text, tt.outcome, tt.wantText)
			}
		})
	}
}

func TestVIPCheck_MergesIdenticalFindings(t *testing.T) {
	m, ip := newPrimaryView()
	lookup := CheckResponse{Lookups: []vip.LookupResult{{IP: ip, Interface: "eth0", Answers: repliesFrom(macDB2, macForeign)}}}
	all := m.evaluate([]vipCheckReport{{node: "db1", CheckResponse: lookup}, {node: "db3", CheckResponse: lookup}, {node: "w1", err: errors.New("it is gone")}})
	if got := all.String(); got != "00:50:56:00:00:99 also answers for 10.77.0.10: it is not a node of this cluster (seen from db1, db3)" {
		t.Errorf("got %q", got)
	}
}

// Such a VIP is on the loopback interface, or the primary has just lost it and detects that itself.
func TestVIPCheck_IgnoresVIPWithoutLocalMAC(t *testing.T) {
	m, ip := newPrimaryView()
	m.vipPlacements[ip] = vip.BoundLocation{OtherMACs: []string{macDB2}}
	if got := m.evaluate([]vipCheckReport{{node: "db3", CheckResponse: CheckResponse{Lookups: []vip.LookupResult{{IP: ip, Interface: "eth0"}}}}}); len(
		got.byReason) > 0 {
		t.Errorf("%v", got)
	}
}
