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

// primary is db2, which has the address.
func primary() (mine, netip.Addr) {
	ip := netip.MustParseAddr("10.77.0.10")
	facts := map[cluster.NodeName]cluster.Fact{"db1": {MACs: []string{macDB1}}, "db2": {MACs: []string{macDB2}},
		"db3": {MACs: []string{macDB3}}}
	return mine{self: "db2", homes: map[netip.Addr]vip.Home{ip: {MAC: macDB2, Other: []string{macOther}}},
		owners: cluster.NodesByMAC(facts)}, ip
}

func answers(macs ...string) []vip.Answer {
	var all []vip.Answer
	for i, m := range macs {
		all = append(all, vip.Answer{MAC: m, After: time.Duration(i+1) * 1500 * time.Microsecond})
	}
	return all
}

func TestWhatOthersSeeOfAnAddress(t *testing.T) {
	for name, tt := range map[string]struct {
		lookup vip.Lookup
		amiss  map[cluster.Reason]string
		told   string
	}{
		"the primary answers": {vip.Lookup{Interface: "eth0", Answers: answers(macDB2)}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		"its kernel knows it, too": {vip.Lookup{Interface: "eth0", Answers: answers(macDB2), Cached: macDB2}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		"the primary answers with two of its interfaces": {
			vip.Lookup{Interface: "eth0", Answers: answers(macDB2, macOther), Cached: macOther}, nil,
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms and with 02:00:00:00:01:12, 3 ms"},
		"it is in another network": {vip.Lookup{}, nil, "10.77.0.10 is in no network of it"},
		"it cannot look": {vip.Lookup{Interface: "eth0", Wrong: "operation not permitted"}, nil,
			"10.77.0.10: cannot look: operation not permitted"},
		"nobody answers": {vip.Lookup{Interface: "eth0"}, map[cluster.Reason]string{
			cluster.AddressUnverified: "nobody answers for 10.77.0.10 (seen from db3)"}, "nobody answers for 10.77.0.10"},
		"a node answers, too": {vip.Lookup{Interface: "eth0", Answers: answers(macDB2, macDB1)}, map[cluster.Reason]string{
			cluster.AddressDuplicate: "db1 (02:00:00:00:00:11) also answers for 10.77.0.10 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms and with 02:00:00:00:00:11 (db1), 3 ms"},
		"a stranger answers, too": {vip.Lookup{Interface: "eth0", Answers: answers(macForeign, macDB2)},
			map[cluster.Reason]string{
				cluster.AddressForeign: "00:50:56:00:00:99 also answers for 10.77.0.10: it is none of our hosts (seen from db3)"},
			"10.77.0.10 answers with 00:50:56:00:00:99, 1.5 ms and with 02:00:00:00:00:12, 3 ms"},
		"only the host before answers": {vip.Lookup{Interface: "eth0", Answers: answers(macDB1)}, map[cluster.Reason]string{
			cluster.AddressDuplicate:  "db1 (02:00:00:00:00:11) also answers for 10.77.0.10 (seen from db3)",
			cluster.AddressUnverified: "db2 does not answer for 10.77.0.10 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:11 (db1), 1.5 ms"},
		"its kernel knows the host before": {vip.Lookup{Interface: "eth0", Answers: answers(macDB2), Cached: macDB1},
			map[cluster.Reason]string{
				cluster.AddressUnverified: "what is for 10.77.0.10 still goes to 02:00:00:00:00:11 (db1) (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 02:00:00:00:00:11 (db1))"},
		"somebody has written an entry": {vip.Lookup{Interface: "eth0", Answers: answers(macDB2), Cached: macForeign,
			Fixed: true}, map[cluster.Reason]string{
			cluster.AddressUnverified: "a permanent neighbour entry sends what is for 10.77.0.10 to 00:50:56:00:00:99 (seen from db3)"},
			"10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 00:50:56:00:00:99)"},
		"it has the address itself": {vip.Lookup{Interface: "eth0", Here: []string{"10.77.0.10/24 on eth0"}},
			map[cluster.Reason]string{
				cluster.AddressDuplicate: "db3 has 10.77.0.10/24 on eth0, too"}, "it has 10.77.0.10/24 on eth0 itself"},
	} {
		t.Run(name, func(t *testing.T) {
			m, ip := primary()
			tt.lookup.IP = ip
			look := looked{by: "db3", Seen: Seen{Lookups: []vip.Lookup{tt.lookup}}}
			now := m.judge([]looked{look})

			// Only what is so twice in a row is told to people.
			if got := lasting(amiss{}, now); len(got) > 0 {
				t.Errorf("told at once: %v", got)
			}
			got := lasting(now, now)
			if len(got) == 0 {
				got = nil
			}
			if diff := cmp.Diff(tt.amiss, got); diff != "" {
				t.Error(diff)
			}
			if (len(now.astray) > 0) != (len(tt.amiss) > 0) {
				t.Errorf("announced again: %v", now.astray)
			}
			outcome, text := m.told(look)
			if text != tt.told || (outcome == timeline.Failed) != (len(tt.amiss) > 0) {
				t.Errorf("on the timeline: %s, %q, want %q", outcome, text, tt.told)
			}
		})
	}
}

func TestWhomALoginOverAnAddressFinds(t *testing.T) {
	for name, tt := range map[string]struct {
		Login
		outcome timeline.Outcome
		told    string
	}{
		"the primary": {Login{Server: 12, After: 2 * time.Millisecond}, timeline.OK,
			"a login over 10.77.0.10 finds db2, 2 ms"},
		"the primary before": {Login{Server: 11, After: 2 * time.Millisecond}, timeline.Failed,
			"a login over 10.77.0.10 finds db1, 2 ms"},
		"a stranger": {Login{Server: 99}, timeline.Failed,
			"a login over 10.77.0.10 finds a server with the id 99, which none of ours has"},
		"nobody": {Login{Wrong: "connection refused"}, timeline.Failed,
			"a login over 10.77.0.10 fails: connection refused"},
		"somebody who does not say so": {Login{Wrong: "Access denied", Refuses: true}, timeline.OK,
			"a server answers a login over 10.77.0.10, and refuses it: Access denied"},
	} {
		t.Run(name, func(t *testing.T) {
			m, ip := primary()
			m.servers = byServer(map[cluster.NodeName]cluster.Fact{
				"db1": {Server: cluster.ServerFact{ID: 11}}, "db2": {Server: cluster.ServerFact{ID: 12}}, "w1": {}})
			tt.IP = ip
			if outcome, text := m.told(looked{by: "db3", Seen: Seen{Logins: []Login{tt.Login}}}); outcome != tt.outcome ||
				text != tt.told {
				t.Errorf("%s: %q, want %s: %q", outcome, text, tt.outcome, tt.told)
			}
		})
	}
}

func TestWhatSeveralSeeIsSaidOnce(t *testing.T) {
	m, ip := primary()
	lookup := Seen{Lookups: []vip.Lookup{{IP: ip, Interface: "eth0", Answers: answers(macDB2, macForeign)}}}
	all := m.judge([]looked{{by: "db1", Seen: lookup}, {by: "db3", Seen: lookup}, {by: "w1", err: errors.New("it is gone")}})
	if got := all.String(); got != "00:50:56:00:00:99 also answers for 10.77.0.10: it is none of our hosts (seen from db1, db3)" {
		t.Errorf("it says %q", got)
	}
}

// TestAnAddressThatIsNotHereIsNotMissed: it is on loopback, or the primary has just lost
// it, and then knows that itself.
func TestAnAddressThatIsNotHereIsNotMissed(t *testing.T) {
	m, ip := primary()
	m.homes[ip] = vip.Home{Other: []string{macDB2}}
	if got := m.judge([]looked{{by: "db3", Seen: Seen{Lookups: []vip.Lookup{{IP: ip, Interface: "eth0"}}}}}); len(
		got.what) > 0 {
		t.Errorf("%v", got)
	}
}
