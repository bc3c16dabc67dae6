package embed

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestDecideBootstrap_StartsMemberWithoutDataOnlyIfSafe(t *testing.T) {
	at := func(port uint16) netip.AddrPort {
		return netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), port)
	}
	m := &Member{opts: Options{
		Cluster: "shop", Self: "db1", DataDir: "/data",
		Peers: map[cluster.NodeName]netip.AddrPort{"db1": at(1), "db2": at(2), "w1": at(3)},
	}}
	entry := func(id uint64, name, url string, client ...string) etcdMemberListEntry {
		return etcdMemberListEntry{ID: id, Name: name, PeerURLs: []string{url}, ClientURLs: client}
	}
	const url1, url2, url3 = "https://10.0.0.1:1", "https://10.0.0.1:2", "https://10.0.0.1:3"
	others := []etcdMemberListEntry{entry(2, "db2", url2, "unix:///x"), entry(3, "w1", url3, "unix:///x")}
	with := func(self ...etcdMemberListEntry) peerResponse {
		return peerResponse{state: peerRunning, members: slices.Concat(self, others)}
	}
	newOne, none := peerResponse{state: peerAwaitingBootstrap}, peerResponse{state: peerUnreachable, err: errors.New("refused")}
	started := entry(1, "db1", url1, "unix:///x")
	neverReady := entry(1, "db1", url1)
	invited := entry(9, "", url1)
	memory := func(id string) *memberIdentity { return &memberIdentity{Cluster: "shop", Name: "db1", Member: id} }

	for name, tt := range map[string]struct {
		marked      *memberIdentity
		db2, w1     peerResponse
		state       string
		initial     string
		missing     []cluster.NodeName
		err         error
		wantInError string
	}{
		"all are new": {db2: newOne, w1: newOne, state: "new",
			initial: "db1=" + url1 + ",db2=" + url2 + ",w1=" + url3},
		"the others started without this node": {db2: with(neverReady), w1: newOne, state: "new",
			initial: "db1=" + url1 + ",db2=" + url2 + ",w1=" + url3},
		"one node does not respond":                     {db2: newOne, w1: none, missing: []cluster.NodeName{"w1"}},
		"no node responds":                              {db2: none, w1: none, missing: []cluster.NodeName{"db2", "w1"}},
		"one node has started and one does not respond": {db2: with(neverReady), w1: none, missing: []cluster.NodeName{"w1"}},
		"a peer lists this node as started": {db2: with(started), w1: none, err: ErrDataLost,
			wantInError: "baton store member replace db1"},
		"one peer lags and another lists this node as started": {db2: with(neverReady), w1: with(started), err: ErrDataLost},
		"a marker exists and the others are new":               {marked: memory("1"), db2: newOne, w1: newOne, err: ErrDataLost},
		"a marker exists and no node responds":                 {marked: memory("1"), db2: none, w1: none, err: ErrDataLost},
		"this node was removed":                                {db2: with(), w1: none, err: ErrNotMember, wantInError: "db2 does not list this node as a member"},
		"this node is invited": {marked: memory("1"), db2: with(invited), w1: none, state: "existing",
			initial: "db1=" + url1 + ",db2=" + url2 + ",w1=" + url3},
		"this node is invited and one peer lags": {marked: memory("1"), db2: with(started), w1: with(invited), state: "existing",
			initial: "db1=" + url1 + ",db2=" + url2 + ",w1=" + url3},
		"the invitation was already used": {marked: memory("9"), db2: with(invited), w1: none, err: ErrDataLost},
		"another node is invited as well": {db2: peerResponse{state: peerRunning,
			members: []etcdMemberListEntry{invited, others[0], entry(0xa, "", url3)}}, w1: none,
			state: "existing", initial: "db1=" + url1 + ",db2=" + url2 + ",unstarted-a=" + url3},
	} {
		t.Run(name, func(t *testing.T) {
			f, missing, err := m.decideBootstrap(tt.marked, map[cluster.NodeName]peerResponse{"db2": tt.db2, "w1": tt.w1})
			if f.state != tt.state || f.initialCluster != tt.initial || !slices.Equal(missing, tt.missing) || !errors.Is(err, tt.err) {
				t.Errorf("%+v, missing %v, %v", f, missing, err)
			}
			if err != nil && !strings.Contains(err.Error(), tt.wantInError) {
				t.Errorf("the error does not contain %q: %v", tt.wantInError, err)
			}
		})
	}
}
