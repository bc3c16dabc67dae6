package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestReconnect(t *testing.T) {
	drifted := server(func(s *cluster.ServerFact) { s.Connection.Drifted = true })
	hasTurn := func(in *Input) { in.ReconnectTurn = true }
	denied := server(func(s *cluster.ServerFact) { s.Replica.Receiver, s.Replica.Denied = false, true })
	lags := server(func(s *cluster.ServerFact) {
		s.Executed, s.Replica.Received = position("0-1-100"), position("0-1-9000")
	})
	source := func(c cluster.ConnectionFact) change {
		return func(in *Input) {
			p := in.Peers["db1"]
			p.Server.Connection = c
			in.Peers["db1"] = p
		}
	}
	delayed := server(func(s *cluster.ServerFact) { s.Replica.Delay = 3600 })
	purged := func(in *Input) {
		p := in.Peers["db1"]
		p.Server.Purged = position("0-1-5000")
		in.Peers["db1"] = p
	}
	encrypted := server(func(s *cluster.ServerFact) { s.Connection.NeedsTLS = true })
	noTLS := source(cluster.ConnectionFact{Support: cluster.TLSNone})
	byName := server(func(s *cluster.ServerFact) { s.Replica.Source, s.Replica.TLS.Verify = "", true })

	for name, tt := range map[string]struct {
		in   Input
		want Kind
	}{
		"no drift":                     {replicaOf(hasTurn), ""},
		"waits for its turn":           {replicaOf(drifted), ""},
		"has its turn":                 {replicaOf(drifted, hasTurn), Reconnect},
		"denied channel does not wait": {replicaOf(drifted, denied), Reconnect},
		"lagging replica stays":        {replicaOf(drifted, hasTurn, lags), ""},
		"delayed replica":              {replicaOf(drifted, hasTurn, lags, delayed), Reconnect},
		"delayed replica, source has purged its relay log": {replicaOf(drifted, hasTurn, lags, delayed, purged), ""},
		"maintenance": {replicaOf(drifted, denied, maintained), ""},
		"stopped applier": {replicaOf(drifted, denied,
			server(func(s *cluster.ServerFact) { s.Replica.Applier = false })), ""},
		"the step continues": {replicaOf(standsStill,
			running(Step{Kind: Reconnect, Epoch: 5, Node: "db1", On: true})), Reconnect},
		"plain channel, source without TLS":     {replicaOf(standsStill, noTLS), Follow},
		"encrypted channel, source without TLS": {replicaOf(standsStill, encrypted, noTLS), ""},
		"silent fallback is stopped":            {replicaOf(encrypted, noTLS), StopReplication},
		"verified only under another name": {replicaOf(byName,
			source(cluster.ConnectionFact{Support: cluster.TLSUnverified, UnfitReason: "wrong name"})), ""},
	} {
		var got Kind
		for _, s := range Next(tt.in).Steps {
			if s.Lane == LaneServer || s.Kind == Reconnect {
				got = s.Kind
			}
		}
		if got != tt.want {
			t.Errorf("%s: got step %q, want %q", name, got, tt.want)
		}
	}
}
