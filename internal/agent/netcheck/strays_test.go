package netcheck

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/endpoint/vip"
)

func TestWhatIsDueToWhom(t *testing.T) {
	for name, tt := range map[string]struct {
		record cluster.Record
		leased bool
		want   bool
	}{
		"another one leads clients": {
			cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1"}, false, true},
		"this one does": {
			cluster.Record{Phase: cluster.PhaseSteady, Primary: "db3"}, true, false},
		"this one is to": {
			cluster.Record{Phase: cluster.PhaseSteady, Primary: "db3"}, false, false},
		"a person may move them in a pause": {
			cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1", Paused: &cluster.Pause{}}, false, false},
		"its lease is not over": {
			cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1"}, true, false},
		"during a switch nothing is taken in a hurry": {
			cluster.Record{Phase: cluster.PhaseElecting, Previous: "db1"}, false, false},
		"nothing is known yet": {cluster.Record{}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := undue("db3", tt.record, tt.leased); got != tt.want {
				t.Errorf("undue: %t", got)
			}
		})
	}
}

// handMade is a host to which somebody adds addresses.
type handMade struct {
	has    []vip.Stray
	cannot error
}

func (h *handMade) Strays([]netip.Addr) ([]vip.Stray, error) { return h.has, nil }

func (h *handMade) Remove(s vip.Stray) error {
	if h.cannot != nil {
		return h.cannot
	}
	for i, one := range h.has {
		if one.Presence == s.Presence {
			h.has = append(h.has[:i:i], h.has[i+1:]...)
			break
		}
	}
	return nil
}

func TestAHostGivesUpWhatIsNotDueToIt(t *testing.T) {
	stray := func(p string, marked bool) vip.Stray {
		return vip.Stray{Presence: vip.Presence{Prefix: netip.MustParsePrefix(p), Interface: "eth0"}, Marked: marked}
	}
	host := &handMade{has: []vip.Stray{stray("10.77.0.10/24", false), stray("10.77.0.10/32", true)}}
	var said string
	var told []cluster.NodeName
	record := cluster.Record{Epoch: 7, Phase: cluster.PhaseElecting}
	s := &Strays{Host: host, Fenced: true, Log: slog.New(slog.DiscardHandler), Say: func(d string) { said = d },
		Node: Node{Self: "db3", Held: func() lease.Lease { return lease.Lease{} },
			Situation: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) { return record, nil }},
		Removed: func(_ context.Context, n cluster.NodeName) { told = append(told, n) }}
	look := func(at time.Duration, wantSaid string, wantLeft int) {
		t.Helper()
		s.look(t.Context(), cluster.Instant(at))
		if said != wantSaid || len(host.has) != wantLeft {
			t.Errorf("at %s: says %q, want %q; has %d addresses, want %d", at, said, wantSaid, len(host.has), wantLeft)
		}
	}

	look(0, "", 2)
	record.Phase, record.Primary = cluster.PhaseSteady, "db1"
	const removed = "10.77.0.10/24 on eth0 was here although db1 leads clients since epoch 7: removed"
	look(time.Second, removed, 1) // what Baton bound ends by the fence
	look(time.Minute, removed, 1)
	look(time.Minute+time.Second, "", 1)
	host.has, host.cannot = append(host.has, stray("10.77.0.10/24", false)), errors.New("remove it: the kernel would not")
	const stays = "db1 leads clients since epoch 7, and this host cannot give up an address: remove it: the kernel would not"
	look(2*time.Minute, stays, 2)
	look(5*time.Minute, stays, 2)
	host.cannot, s.Fenced = nil, false // a witness has nothing to fence
	look(6*time.Minute, removed+"; 10.77.0.10/32 on eth0 was here although db1 leads clients since epoch 7: removed", 0)
	if diff := cmp.Diff([]cluster.NodeName{"db1", "db1"}, told); diff != "" {
		t.Errorf("who announces again:\n%s", diff)
	}
}
