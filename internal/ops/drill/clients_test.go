package drill

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
)

func TestTrackClientReconnects_DetectsReconnectToNewPrimary(t *testing.T) {
	broken := time.Unix(1000, 0)
	// db1 was the primary. The client has had two read connections to db2 all along.
	sampleAt := func(after time.Duration, primary cluster.NodeName, on1, on2 int) clientSample {
		servers := []convergence.NodeLogins{{Node: "db1", Clients: []convergence.Login{{User: "shop", Host: "web1", Connections: on1}}},
			{Node: "db2", Clients: []convergence.Login{{User: "shop", Host: "web1", Connections: on2}}}}
		return clientSample{startedAt: broken.Add(after), endedAt: broken.Add(after), primary: primary, logins: servers}
	}
	failedSample := clientSample{startedAt: broken, endedAt: broken, errText: "the agent hangs"}
	const s = time.Second

	for name, tt := range map[string]struct {
		after   []clientSample
		back    time.Duration // 0 if the client never disconnected or is missing
		missing bool
		now     int
	}{
		"never disconnected":               {[]clientSample{sampleAt(s, "db1", 3, 2), sampleAt(2*s, "db1", 3, 2)}, 0, false, 3},
		"only the read connections remain": {[]clientSample{sampleAt(s, "db1", 3, 2), sampleAt(2*s, "db2", 0, 2)}, 0, true, 0},
		"reconnected before the next sample": {[]clientSample{sampleAt(s, "db1", 3, 2), sampleAt(2*s, "db2", 0, 5), sampleAt(3*s, "db2", 0, 5)},
			2 * s, false, 3},
		"reconnected and disconnected again": {[]clientSample{sampleAt(s, "", 0, 2), sampleAt(2*s, "db2", 0, 3), sampleAt(3*s, "db2", 0, 2),
			sampleAt(4*s, "db2", 0, 4)}, 4 * s, false, 2},
		"a sample failed": {[]clientSample{failedSample, sampleAt(9*s, "db2", 0, 5)}, 9 * s, false, 3},
	} {
		all, why := trackClientReconnects(sampleAt(-s, "db1", 3, 2), tt.after, broken)
		if why != "" || len(all) != 1 {
			t.Fatalf("%s: %+v, %s", name, all, why)
		}
		c := all[0]
		if c.Missing != tt.missing || (c.Back == nil) != (tt.back == 0) || c.Back != nil && c.Back.Duration() != tt.back ||
			c.Before != 3 || c.After != tt.now {
			t.Errorf("%s: got %+v, %s", name, c, c.State())
		}
	}
}

func TestTrackClientReconnects_IgnoresDrillConnections(t *testing.T) {
	own := convergence.Login{User: "shop", Host: "db1", Connections: 4}
	before := clientSample{primary: "db1", drillConnections: own, logins: []convergence.NodeLogins{{Node: "db1", Clients: []convergence.Login{own}}}}
	if all, why := trackClientReconnects(before, nil, time.Time{}); len(all) > 0 || why != "" {
		t.Errorf("got %+v, %s", all, why)
	}
}
