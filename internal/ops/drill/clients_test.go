package drill

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
)

func TestAClientIsBackWhenItIsWithTheNewPrimary(t *testing.T) {
	broken := time.Unix(1000, 0)
	// db1 was primary; db2 has had two connections of the one that reads all the time.
	lookAt := func(after time.Duration, primary cluster.NodeName, on1, on2 int) look {
		servers := []convergence.NodeLogins{{Node: "db1", Clients: []convergence.Login{{User: "shop", Host: "web1", Connections: on1}}},
			{Node: "db2", Clients: []convergence.Login{{User: "shop", Host: "web1", Connections: on2}}}}
		return look{began: broken.Add(after), ended: broken.Add(after), primary: primary, logins: servers}
	}
	silent := look{began: broken, ended: broken, why: "the daemon hangs"}
	const s = time.Second

	for name, tt := range map[string]struct {
		after   []look
		back    time.Duration // 0: never gone, or missing
		missing bool
		now     int
	}{
		"never gone":             {[]look{lookAt(s, "db1", 3, 2), lookAt(2*s, "db1", 3, 2)}, 0, false, 3},
		"only its readers there": {[]look{lookAt(s, "db1", 3, 2), lookAt(2*s, "db2", 0, 2)}, 0, true, 0},
		"back before anybody looked": {[]look{lookAt(s, "db1", 3, 2), lookAt(2*s, "db2", 0, 5), lookAt(3*s, "db2", 0, 5)},
			2 * s, false, 3},
		"back, and gone again": {[]look{lookAt(s, "", 0, 2), lookAt(2*s, "db2", 0, 3), lookAt(3*s, "db2", 0, 2),
			lookAt(4*s, "db2", 0, 4)}, 4 * s, false, 2},
		"nobody could be asked": {[]look{silent, lookAt(9*s, "db2", 0, 5)}, 9 * s, false, 3},
	} {
		all, why := clientsOf(lookAt(-s, "db1", 3, 2), tt.after, broken)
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

func TestTheDrillsOwnConnectionsAreNoClients(t *testing.T) {
	own := convergence.Login{User: "shop", Host: "db1", Connections: 4}
	before := look{primary: "db1", own: own, logins: []convergence.NodeLogins{{Node: "db1", Clients: []convergence.Login{own}}}}
	if all, why := clientsOf(before, nil, time.Time{}); len(all) > 0 || why != "" {
		t.Errorf("got %+v, %s", all, why)
	}
}
